// Shows episodes side by side: first their verdicts and failed tests, then their diffs and the reference, then the steps.

const EDGE_LINES = 5; // of a long output, at its start and at its end
const EDGE_CHARACTERS = 600;
const MOST_MARKS = 200;
const MOST_STEP_LINKS = 30;
const drawnSteps = new Map(); // so that what the reader has unfolded stays open while an episode grows

const stepId = (model, number) => `step-${model}-${number}`;
const stepLink = (model, step, ...content) => make("a", { href: linkTo({ ...shown, model, step }) }, ...content);

/** `views` has the model, the sample and the answer for each column. */
function episodeParts(problem, views, stored) {
  const played = views.filter((view) => view.answer?.episode);
  const changes = views.filter((view) => view.answer && (view.answer.text || !view.answer.episode || view.answer.episode.ending));
  const reference = referenceColumn(stored, problem.language);
  return [
    make("div", { class: "columns" }, ...views.map((view) => verdictColumn(problem, view, stored))),
    make("div", { class: "columns" }, ...changes.map((view) => changeColumn(view, problem.language)), changes.length ? reference : ""),
    make("div", { class: "columns" }, ...played.map((view) => stepsColumn(view, stored, problem.language))),
  ];
}

function verdictColumn(problem, { model, sample, answer }, stored) {
  const samples = problem.samples[model];
  const letter = answer?.letter ?? sample.letter;
  const part = make("section", { class: "column", "aria-label": index.models[model] },
    isComparison || samples.length > 1 ? modelHeading(problem, model) : "",
    samples.length > 1 ? picker(samples, model, sample) : "",
    outcomeLine(letter, answer?.episode && letter === "N" ? "no editable file was changed" : undefined));
  if (answer?.episode) part.append(episodeFigures(answer), ...factLines(model, answer.episode), matchLine(model, answer.episode));
  else if (answer) part.append(facts(answer));
  if (answer) part.append(...verdictParts(answer, stored));
  return part;
}

function episodeFigures(answer) {
  const { ending, refusal, steps, tokensIn, tokensOut, seconds } = answer.episode;
  const interrupted = isUnjudged(answer) ? undefined : "a failure of the server or the sandbox interrupted it";
  const ifKnown = (value, format) => (value === undefined ? undefined : format(value));
  return figureList({
    ending: ending ? index.endings[ending] + (refusal ? ` (${refusal})` : "") : interrupted,
    "tests passed": testsPassed(answer),
    steps: steps.length,
    "tokens in": ifKnown(tokensIn, grouped),
    "tokens out": ifKnown(tokensOut, grouped),
    time: ifKnown(seconds, duration),
    seed: answer.seed,
  });
}

function factLines(model, episode) {
  return (episode.facts ?? []).map((fact) => {
    const [title, meaning] = index.facts[fact];
    const step = episode.firstSteps[fact];
    return make("p", {}, make("span", { class: "tag" }, title), meaning, ...(step ? [", in ", stepLink(model, step, `step ${step}`)] : []));
  });
}

/** Links to the steps that have the text of the search. */
function matchLine(model, episode) {
  if (!wanted.text) return "";
  const has = finder(wanted.text);
  const numbers = episode.steps.flatMap((step, at) => (textsOfStep(step).some(has) ? [at + 1] : []));
  if (!numbers.length) return "";
  const links = numbers.slice(0, MOST_STEP_LINKS).flatMap((step) => [" ", stepLink(model, step, String(step))]);
  return make("p", { class: "found" }, make("mark", {}, ...visible(wanted.text)), ` is in ${numbers.length > 1 ? "steps" : "step"}`,
    ...links, numbers.length > MOST_STEP_LINKS ? " …" : "");
}

function titleFor(model, title) {
  if (!isComparison) return make("h3", {}, title);
  return make("h3", {}, make("i", { class: keyOf(model) }), title, make("small", {}, ...visible(index.models[model])));
}

function changeColumn({ model, answer }, language) {
  const title = answer.form === "patch" ? "Final diff" : answer.episode ? "Final file" : "Answer";
  return make("section", { class: "column" }, titleFor(model, title), answerBox(answer, language));
}

function referenceColumn(stored, language) {
  if (stored?.original) return originalColumn(stored.original, language);
  if (!stored?.reference) return "";
  const isPatch = stored.reference.startsWith("diff --git ");
  const content = isPatch ? patchBox(stored.reference, "Reference") : box("Reference", answerNodes(stored.reference, language ?? "", true));
  return make("section", { class: "column" }, make("h3", {}, "Reference"), content);
}

function stepsColumn({ model, answer }, stored, language) {
  const { system, task: request, steps, firstSteps, hasProgram, warnings = [] } = answer.episode;
  const once = (name, content, draw) => {
    const key = `${model}/${answer.index}/${name}`;
    const state = JSON.stringify([content, wanted.text]);
    if (drawnSteps.get(key)?.state !== state) drawnSteps.set(key, { state, element: draw() });
    return drawnSteps.get(key).element;
  };
  // The first two messages are stored when the episode ends. Until then, the problem's prompt stands in for them.
  const start = once("start", [request, system], () => make("li", { class: "start" },
    system && !hasProgram ? folded("System message", system) : "",
    request ? folded("Task", request) : stored ? promptPart(stored, language, false) : "",
    system && hasProgram ? folded("The program's system message", system) : "",
    ...(stored ? testParts(stored, language) : []),
    ...warnings.map((warning) => make("p", { class: "note" }, ...visible(warning)))));
  const drawn = steps.map((step, at) => {
    const tags = Object.keys(firstSteps).filter((fact) => firstSteps[fact] === at + 1);
    const isRunning = answer.letter === "P" && at === steps.length - 1 && step.calls.some((call) => call.output === null);
    return once(at, [step, tags, isRunning], () => stepPart(step, model, at + 1, tags, isRunning));
  });
  return make("section", { class: "column" }, titleFor(model, "Steps"),
    make("ol", { class: "conversation", "aria-label": "Steps" }, start, ...drawn));
}

function stepPart(step, model, number, tags, isRunning) {
  const figures = [
    step.seconds !== null && duration(step.seconds),
    step.tokensIn !== null && `${grouped(step.tokensIn)} tokens in`,
    step.tokensOut !== null && `${grouped(step.tokensOut)} out`,
    step.isCut && "cut at the token limit",
  ];
  const part = make("li", { id: stepId(model, number), class: step.aside ? "aside" : "" },
    make("h4", { class: "speaker" }, stepLink(model, number, `Step ${number}`),
      make("span", { class: "count" }, figures.filter(Boolean).join(" · ")),
      step.aside ? make("span", { class: "tag" }, step.aside) : "",
      ...tags.map((fact) => make("span", { class: "tag" }, index.facts[fact][0]))));
  if (step.told) part.append(folded("The program's message", step.told));
  if (step.reasoning) part.append(folded("Thinking", step.reasoning));
  if (step.text.trim()) part.append(make("p", { class: "said", dir: "ltr" }, ...marked(step.text.trim())));
  for (const call of step.calls) part.append(...callParts(call), ...resultParts(call, isRunning));
  if (step.formatError) {
    part.append(make("p", { class: "status failed" }, "format error: nothing was run"), edgeBox("Format error", step.formatError, "output"));
  }
  return part;
}

function callParts(call) {
  if (!call.tool || call.isCommand) return [edgeBox("Command", call.command, "command")];
  return [make("p", { class: "status" }, "calls ", make("code", {}, ...visible(call.tool))), edgeBox("Arguments", call.command, "arguments")];
}

function resultParts(call, isRunning) {
  if (call.tool) { // an agent program ran it, and has not said how it ended
    return [call.output === null ? make("p", { class: "status" }, isRunning ? "still running …" : "no result") : edgeBox("Output", call.output, "output")];
  }
  if (call.output === null) {
    const words = call.exitCode !== null ? "this command submitted the work" : isRunning ? "still running …" : "not run";
    return [make("p", { class: "status" }, words)];
  }
  const status = call.exitCode === null ? "stopped at a limit" : `exit status ${call.exitCode}`;
  const output = edgeBox(`Output: ${status}`, call.output, "output");
  const isSaid = call.exitCode === 0 || call.output.split("\n", 1)[0] === status;
  return isSaid ? [output] : [output, make("p", { class: "status failed" }, status)];
}

/** A text's first and last lines, with a button for the rest. It is whole if the rest has the text of the search. */
function edgeBox(label, text, kind) {
  const lines = text.replace(/\n$/, "").split("\n");
  const whole = lines.join("\n");
  const start = lines.slice(0, EDGE_LINES).join("\n").slice(0, EDGE_CHARACTERS);
  const end = lines.slice(-EDGE_LINES).join("\n").slice(-EDGE_CHARACTERS);
  const middle = whole.slice(start.length, whole.length - end.length);
  const hiddenLines = middle.split("\n").length - 2;
  const isShort = hiddenLines < 3 && middle.length < EDGE_CHARACTERS;
  if (isShort || (wanted.text && finder(wanted.text)(whole))) return box(label, marked(whole), kind);
  const showAll = () => {
    element.replaceChildren(...visible(whole));
    element.focus({ preventScroll: true });
  };
  const amount = hiddenLines < 3 ? counted(middle.length, "more character") : counted(hiddenLines, "more line");
  const button = make("button", { type: "button", class: "more", click: showAll }, `Show ${amount}`);
  const element = box(label, [...visible(start), button, ...visible(end)], kind);
  return element;
}

/** `text` as nodes, in which the text of the search is marked. */
function marked(text) {
  if (!wanted.text) return visible(text);
  const needle = new RegExp(wanted.text.replace(/[.*+?^${}()|[\]\\]/g, "\\$&"), "gi");
  const nodes = [];
  let at = 0;
  for (const found of [...text.matchAll(needle)].slice(0, MOST_MARKS)) {
    nodes.push(...visible(text.slice(at, found.index)), make("mark", {}, ...visible(found[0])));
    at = found.index + found[0].length;
  }
  return [...nodes, ...visible(text.slice(at))];
}

function folded(title, text) {
  const isFound = Boolean(wanted.text) && title === "Thinking" && finder(wanted.text)(text);
  return make("details", { open: isFound }, make("summary", {}, title), isFound ? box(title, marked(text)) : plainBox(title, text));
}

function patchBox(patch, label) {
  if (!patch.trim()) return make("p", { class: "note" }, "The patch is empty.");
  const element = box(label, [], "diff");
  let isInHunk = false;
  for (const line of patch.replace(/\n$/, "").split("\n")) {
    const startsFile = line.startsWith("diff ");
    if (startsFile) isInHunk = false;
    const kind = isInHunk ? { "-": "gone", "+": "came", "@": "t-fence" }[line[0]] ?? "" : startsFile ? "file" : "t-fence";
    if (line.startsWith("@@")) isInHunk = true;
    element.append(make("span", { class: "line " + kind }, ...visible(line), "\n"));
  }
  return element;
}
