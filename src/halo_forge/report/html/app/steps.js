// Shows the steps of one episode: replies, commands and outputs. Repeated steps are folded, and failures are marked.

const EDGE_LINES = 5; // of a long output, at its start and at its end
const EDGE_CHARACTERS = 600;
const drawnSteps = new Map(); // so that what the reader has unfolded stays open while an episode grows

const hasFailed = (step) => step.calls.some((call) => call.failure);
const repetitionAt = (episode, number) => episode.repetitions.find(({ first, last }) => first <= number && number <= last);

function stepsColumn({ model, answer }, stored, language) {
  const { system, task: request, steps, firstSteps, hasProgram, warnings = [] } = answer.episode;
  const once = (name, content, draw) => {
    const key = `${model}/${answer.index}/${name}`;
    const state = JSON.stringify([content, wanted.text, showsRawText]);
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
  for (const { first, last, words } of [...answer.episode.repetitions].reverse()) {
    const fold = once(`fold-${first}`, null, () => make("details", {}));
    const repeated = drawn.slice(first - 1, last);
    fold.replaceChildren(make("summary", {}, words), make("ol", { class: "conversation" }, ...repeated));
    drawn.splice(first - 1, repeated.length, make("li", { class: "repeated" }, fold));
  }
  return make("section", { class: "column" }, titleFor(model, "Steps"),
    make("ol", { class: "conversation", "aria-label": "Steps" }, start, ...drawn));
}

/** Scroll to a step, which may be among folded ones. */
function showStep(model, number) {
  const step = byId(stepId(model, number));
  step?.closest("details")?.setAttribute("open", "");
  step?.scrollIntoView();
}

function stepPart(step, model, number, tags, isRunning) {
  const figures = [
    step.seconds !== null && duration(step.seconds),
    step.tokensIn !== null && `${grouped(step.tokensIn)} tokens in`,
    step.tokensOut !== null && `${grouped(step.tokensOut)} out`,
    step.isCut && "cut at the token limit",
  ];
  const kind = step.formatError !== null ? "rejected" : hasFailed(step) ? "failed" : "";
  const part = make("li", { id: stepId(model, number), class: step.aside ? `aside ${kind}` : kind },
    make("h4", { class: "speaker" }, stepLink(model, number, `Step ${number}`),
      make("span", { class: "count" }, figures.filter(Boolean).join(" · ")),
      step.aside ? make("span", { class: "tag" }, step.aside) : "",
      ...tags.map((fact) => make("span", { class: "tag" }, index.facts[fact][0]))));
  if (step.told) part.append(folded("The program's message", step.told));
  if (step.reasoning) part.append(folded("Thinking", step.reasoning, step.reasoningTree));
  if (step.formatError !== null) {
    part.append(...formatErrorParts(step));
  } else if (step.text.trim()) {
    part.append(rendered(step.text, step.textTree) ?? make("p", { class: "said", dir: "ltr" }, ...marked(step.text.trim())));
  }
  for (const call of step.calls) part.append(...callParts(call), ...resultParts(call, isRunning));
  return part;
}

/** The reply is not rendered, because its exact form is the error. */
function formatErrorParts({ text, rejectedCalls, missingReply, formatError, isCut }) {
  const sent = [text.trim(), rejectedCalls].filter(Boolean).join("\n\n");
  return [
    make("p", { class: "status failed" }, `${isCut ? "cut reply" : "format error"}: nothing was run`),
    make("p", { class: "status" }, missingReply ?? "the model sent"), sent ? edgeBox("Rejected reply", sent, "") : "",
    make("p", { class: "status" }, "the error"), edgeBox("Format error", formatError, "output"),
  ];
}

function callParts(call) {
  if (!call.tool || call.isCommand) return [edgeBox("Command", call.command, call.failure ? "command failed" : "command")];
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
  if (!call.failure) return [edgeBox("Output: exit status 0", call.output, "output")];
  // Our own loop tells the model the exit status in the first line.
  const output = call.output.split("\n", 1)[0] === call.failure ? call.output.slice(call.failure.length + 1) : call.output;
  return [make("p", { class: "status failed" }, `failed: ${call.failure}`), output.trim() ? edgeBox(`Output: ${call.failure}`, output, "output") : ""];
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
  if (isShort || isSearched(whole)) return box(label, marked(whole), kind);
  const showAll = () => {
    element.replaceChildren(...visible(whole));
    element.focus({ preventScroll: true });
  };
  const amount = hiddenLines < 3 ? counted(middle.length, "more character") : counted(hiddenLines, "more line");
  const button = make("button", { type: "button", class: "more", click: showAll }, `Show ${amount}`);
  const element = box(label, [...visible(start), button, ...visible(end)], kind);
  return element;
}
