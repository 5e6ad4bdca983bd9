// Shows episodes side by side: first their verdicts and failed tests, then their diffs and the reference, then the steps.

const MOST_STEP_LINKS = 30;

const stepId = (model, number) => `step-${model}-${number}`;
const stepLink = (model, step, ...content) => make("a", { href: linkTo({ ...shown, model, step }) }, ...content);

/** `views` has the model, the sample and the answer for each column. */
function episodeParts(problem, views, stored) {
  const played = views.filter((view) => view.answer?.episode);
  const changes = views.filter((view) => view.answer && (view.answer.text.trim() || !view.answer.episode));
  const reference = views.some((view) => !isUnjudged(view.sample)) || changes.length ? referenceColumn(stored, problem.language) : "";
  return [
    make("div", { class: "columns" }, ...views.map((view) => verdictColumn(problem, view, stored))),
    make("div", { class: "columns" }, ...changes.map((view) => changeColumn(view, problem.language)), reference),
    make("div", { class: "columns" }, ...played.map((view) => stepsColumn(view, stored, problem.language))),
  ];
}

function verdictColumn(problem, { model, sample, answer }, stored) {
  const samples = problem.samples[model];
  const letter = answer?.letter ?? sample.letter;
  const part = modelColumn(model,
    isComparison || samples.length > 1 ? modelHeading(problem, model) : "",
    samples.length > 1 ? picker(samples, model, sample) : "",
    outcomeLine(letter, letter === "N" && answer && !answer.changedNothing ? "" : undefined)); // then its details say why
  if (answer?.episode) part.append(episodeFigures(answer), ...factLines(model, answer), failureLine(model, answer.episode), matchLine(model, answer.episode));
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

function factLines(model, { episode, changedNothing }) {
  return (episode.facts ?? []).filter((fact) => fact !== "no_change" || !changedNothing).map((fact) => {
    const [title, meaning] = index.facts[fact];
    const step = episode.firstSteps[fact];
    return make("p", {}, make("span", { class: "tag" }, title), meaning, ...(step ? [", in ", stepLink(model, step, `step ${step}`)] : []));
  });
}

/** Links to the steps that have the text of the search. */
function matchLine(model, episode) {
  if (!wanted.text) return "";
  const has = finder(wanted.text);
  const links = stepLinks(model, episode, (step) => textsOfStep(step).some(has));
  return links ? make("p", { class: "found" }, make("mark", {}, ...visible(wanted.text)), " is in ", ...links) : "";
}

/** Links to the steps with a failed command, except those that only repeat one. */
function failureLine(model, episode) {
  const links = stepLinks(model, episode, (step, number) => hasFailed(step) && !repetitionAt(episode, number));
  return links ? make("p", { class: "failures" }, "A command failed in ", ...links) : "";
}

/** The word "steps" and a link for each step that `isWanted`; null if there is none. */
function stepLinks(model, episode, isWanted) {
  const numbers = episode.steps.flatMap((step, at) => (isWanted(step, at + 1) ? [at + 1] : []));
  if (!numbers.length) return null;
  const links = numbers.slice(0, MOST_STEP_LINKS).flatMap((step, at) => [at ? ", " : " ", stepLink(model, step, String(step))]);
  return [numbers.length > 1 ? "steps" : "step", ...links, numbers.length > MOST_STEP_LINKS ? " …" : ""];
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

function patchBox(patch, label, { hasHeader = true } = {}) {
  if (!patch.trim()) return make("p", { class: "note" }, "The patch is empty.");
  const element = box(label, [], "diff");
  let isInHunk = !hasHeader;
  for (const line of patch.replace(/\n$/, "").split("\n")) {
    const startsFile = line.startsWith("diff ");
    if (startsFile) isInHunk = false;
    const kind = isInHunk ? { "-": "gone", "+": "came", "@": "t-fence" }[line[0]] ?? "" : startsFile ? "file" : "t-fence";
    if (line.startsWith("@@")) isInHunk = true;
    element.append(make("span", { class: "line " + kind }, ...visible(line), "\n"));
  }
  return element;
}
