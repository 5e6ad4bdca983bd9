// Filters the problems and samples that the list shows, and has the controls for that.

const noFilter = () =>
  ({ outcome: [], ending: [], fact: [], cause: "", text: "", model: "", category: "", show: "", order: "", sort: "", page: "" });
let wanted = noFilter(); // its keys are those of a link
let hits = null; // what the source found for `wanted.text`; null without a text

const isChosen = (model) => !wanted.model || wanted.model === index.models[model];
const chosenModels = () => allModels().filter(isChosen);
const wantedModel = () => (wanted.model ? chosenModels()[0] : undefined);
const ratesOf = (problem, models = allModels()) => models.map((model) => rateOf(problem, model)).filter((rate) => rate !== null);
/** "Solved" and "hardest" are about the chosen result, if there is one. Differences are always between all. */
const chosenRates = (problem) => ratesOf(problem, chosenModels());
const isSolved = (problem) => chosenRates(problem).some(Boolean);
const differ = (values) => new Set(values).size > 1;
const isComparison = index.models.length > 1;
/** Whether the chosen result, or else any, passes a problem less often than the baseline. */
const isWorse = (problem) => chosenRates(problem).some((rate) => rate < (rateOf(problem, index.baseline) ?? 0));
const KINDS = new Map(Object.entries({
  "": ["all problems", () => true],
  solved: ["solved", isSolved],
  unsolved: ["never solved", (problem) => chosenRates(problem).length > 0 && !isSolved(problem)],
  sometimes: ["solved by some samples only", (problem) => chosenRates(problem).some((rate) => rate > 0 && rate < 1)],
  repaired: ["repaired in a later try", (problem) => chosenModels().some((model) => problem.repaired?.[model].length)],
  ...(isComparison && {
    apart: ["results differ", (problem) => differ(ratesOf(problem))],
    worse: ["worse than the baseline", isWorse],
    sides: ["solved by some results only", (problem) => differ(ratesOf(problem).map(Boolean))],
  }),
}));
const mean = (problem) => chosenRates(problem).reduce((a, b) => a + b, 0) / (chosenRates(problem).length || 1);
const spread = (problem) => (ratesOf(problem).length ? Math.max(...ratesOf(problem)) - Math.min(...ratesOf(problem)) : 0);
const isNotable = (problem) => (isComparison ? differ(ratesOf(problem)) : ratesOf(problem).some((rate) => rate < 1));
const ORDERS = new Map(Object.entries({
  // The default shows what a reader looks for, and keeps the set's order within that.
  "": [isComparison ? "differences first" : "failures first", (a, b) => isNotable(b) - isNotable(a)],
  given: ["as given", () => 0],
  hardest: ["hardest first", (a, b) => mean(a) - mean(b)],
  easiest: ["easiest first", (a, b) => mean(b) - mean(a)],
  ...(isComparison && { gap: ["largest difference first", (a, b) => spread(b) - spread(a)] }),
}));
/** The filters that are rows of chips: the values that a sample has for each. */
const CHIPS = {
  outcome: (sample) => [outcomeOf(sample.letter)],
  ending: (sample) => (sample.episode?.ending ? [sample.episode.ending] : []),
  fact: (sample) => sample.episode?.facts ?? [],
};
const SELECTS = ["model", "category", "cause", "show", "order"];

/** Whether one sample matches the current filters, apart from the filter that is `ignored`. */
function matches(problem, model, sample, ignored) {
  if (!isChosen(model)) return false;
  if (wanted.cause && ignored !== "cause" && sample.cause !== wanted.cause) return false;
  for (const key in CHIPS) {
    if (key !== ignored && wanted[key].length && !CHIPS[key](sample).some((value) => wanted[key].includes(value))) return false;
  }
  if (hits === null) return true;
  const hit = hits.get(problem.id);
  return hit === true || Boolean(hit?.[model].includes(sample.index));
}

const matchesOf = (problem, ignored) =>
  problem.samples.flatMap((samples, model) => samples.filter((sample) => matches(problem, model, sample, ignored)));

/** The problems that pass the filters which are not about single samples. */
function eligibleProblems() {
  const isOfKind = (KINDS.get(wanted.show) ?? KINDS.get(""))[1];
  const isInCategory = (problem) => !wanted.category || (problem.category ?? "uncategorized") === wanted.category;
  const wasAsked = (problem) => chosenModels().some((model) => problem.counts[model] || problem.samples[model].length);
  return problems.filter((problem) => isInCategory(problem) && isOfKind(problem) && (!wanted.model || wasAsked(problem)));
}

/** The problems that are shown, in order. */
function chosenProblems() {
  const needsSample = Boolean(wanted.cause) || Object.keys(CHIPS).some((key) => wanted[key].length);
  const chosen = eligibleProblems().filter((problem) => {
    const matchesWhole = !needsSample && (hits === null || hits.get(problem.id) === true);
    return matchesWhole || matchesOf(problem).length > 0;
  });
  if (hasEpisodes && !isComparison) return chosen; // their table has its own order
  return chosen.sort((ORDERS.get(wanted.order) ?? ORDERS.get(""))[1]);
}

/** Show the list for other filters, and put them into the address. */
function changeFilters(changes) {
  const isOtherText = "text" in changes && changes.text !== wanted.text;
  wanted = { ...wanted, page: "", ...changes };
  history.replaceState(null, "", linkTo(shown));
  showControls();
  return isOtherText ? searchAndShow() : showList();
}

async function searchAndShow({ isQuiet = false } = {}) {
  const { text } = wanted;
  const isWanted = () => wanted.text === text;
  if (text && !isQuiet) byId("status").textContent = "searching …";
  try {
    const found = text ? await source.search(text, isWanted) : null;
    if (!isWanted()) return;
    hits = found;
    if (text) withdrawComplaint();
    showControls();
    showList();
  } catch (error) {
    complain(error);
  }
}

/** Make the controls show what there is to choose from, and what is chosen. */
function showControls() {
  const samples = problems.flatMap((problem) => problem.samples.flat());
  const outcomes = [...Object.keys(UNJUDGED), ...Object.keys(index.letters)];
  keepingFocus(byId("filters"), () => {
    showChips("outcome", samples, outcomes.map((letter) => [outcomeOf(letter), spaced(outcomeOf(letter)), wordsOf(letter)]));
    showChips("ending", samples, Object.entries(index.endings).map(([name, meaning]) => [name, spaced(name), meaning]));
    showChips("fact", samples, Object.entries(index.facts).map(([name, words]) => [name, ...words]));
  });
  const named = (names) => names.map((name) => [name, name]);
  const titles = (choices) => [...choices].map(([key, [title]]) => [key, title]);
  const categories = [...new Set(problems.map((problem) => problem.category ?? "uncategorized"))].sort();
  const hasRepairs = problems.some((problem) => problem.repaired);
  showSelect("model", isComparison, [["", "any result"], ...named(rankedModels().map((model) => index.models[model]))]);
  showSelect("category", categories.length > 1, [["", "all"], ...named(categories)]);
  showSelect("cause", index.causes.length > 1, [["", "any"], ...causeChoices(samples)]);
  showSelect("show", true, titles(KINDS).filter(([key]) => key !== "repaired" || hasRepairs));
  showSelect("order", !hasEpisodes || isComparison, titles(ORDERS));
  byId("filters").hidden = problems.length === 0;
}

/** The causes of all samples with their numbers, the most frequent first. */
function causeChoices(samples) {
  const counts = new Map(index.causes.map((cause) => [cause, 0]));
  for (const { cause } of samples) if (cause) counts.set(cause, counts.get(cause) + 1);
  return [...counts].sort((a, b) => b[1] - a[1]).map(([cause, count]) => [cause, `${cause} (${grouped(count)})`]);
}

/** `choices` has a value, a title and a meaning for each chip. Only those that occur in `samples` or are chosen are
 * shown. A chip counts the samples that pass all other filters. */
function showChips(key, samples, choices) {
  const tally = (some) => some.flatMap(CHIPS[key]).reduce((sums, value) => sums.set(value, (sums.get(value) ?? 0) + 1), new Map());
  const totals = tally(samples);
  const counts = totals.size ? tally(eligibleProblems().flatMap((problem) => matchesOf(problem, key))) : totals;
  const chips = choices.filter(([value]) => totals.has(value) || wanted[key].includes(value)).map(([value, title, meaning]) => {
    const isOn = wanted[key].includes(value);
    // A chip that looks the same is not drawn again, so it has to read the filters when it is clicked.
    const toggled = () => (isOn ? wanted[key].filter((other) => other !== value) : [...wanted[key], value]);
    const attributes = { type: "button", class: "chip", title: meaning, "aria-pressed": String(isOn), "data-role": `${key}-${value}` };
    return make("button", { ...attributes, click: () => changeFilters({ [key]: toggled() }) },
      key === "outcome" ? make("i", { class: "swatch o-" + value }) : "",
      title, make("span", { class: "count", "aria-hidden": "true" }, grouped(counts.get(value) ?? 0)));
  });
  const group = byId(`${key}-filter`);
  updateChildren(group, [group.firstElementChild, ...chips]);
  group.hidden = !wanted[key].length && [...totals.values()].every((count) => count === samples.length);
}

function showSelect(key, isUseful, choices) {
  const select = byId(`${key}-filter`);
  const isSame = choices.length === select.length &&
    choices.every(([value, title], at) => select[at].value === value && select[at].textContent === title);
  if (!isSame) select.replaceChildren(...choices.map(([value, title]) => make("option", { value }, title)));
  if (select.value !== wanted[key]) select.value = wanted[key];
  select.parentElement.hidden = !isUseful && !wanted[key];
}

/** Save the ids of the problems that the list shows, one on each line, as --only reads them. */
function saveIds() {
  const plain = (problem) => (index.hasBenchmarks ? problem.id.replace(`${problem.category}: `, "") : problem.id);
  const ids = new Set(listed.map((item) => plain(item.problem)));
  const address = URL.createObjectURL(new Blob([...ids].map((id) => id + "\n"), { type: "text/plain" }));
  make("a", { href: address, download: "ids.txt" }).click();
  URL.revokeObjectURL(address);
  byId("saved").hidden = false;
}

function setUpFilters() {
  for (const key of SELECTS) {
    byId(`${key}-filter`).addEventListener("change", (event) => changeFilters({ [key]: event.target.value }));
  }
  let typing = 0;
  byId("text-filter").addEventListener("input", (event) => {
    clearTimeout(typing);
    typing = setTimeout(() => changeFilters({ text: event.target.value.trim() }), 200);
  });
  byId("filters").addEventListener("submit", (event) => event.preventDefault());
  byId("clear").addEventListener("click", () => {
    clearTimeout(typing);
    byId("text-filter").value = "";
    changeFilters(noFilter());
  });
  byId("save-ids").addEventListener("click", saveIds);
}
