// Filters the problems and samples that the list shows, and has the controls for that.

const noFilter = () =>
  ({ outcome: [], ending: [], fact: [], text: "", model: "", category: "", show: "", order: "", sort: "" });
let wanted = noFilter(); // its keys are those of a link
let hits = null; // what the source found for `wanted.text`; null without a text

const solvedBy = (problem, model) => rateOf(problem, model) > 0;
const known = (problem) => allModels().filter((model) => problem.counts[model] !== null);
const ratesOf = (problem) => known(problem).map((model) => rateOf(problem, model));
const isSolved = (problem) => known(problem).some((model) => solvedBy(problem, model));
const differ = (values) => new Set(values).size > 1;
const isComparison = index.models.length > 1;
const KINDS = new Map(Object.entries({
  "": ["all problems", () => true],
  solved: ["solved", isSolved],
  unsolved: ["never solved", (problem) => known(problem).length > 0 && !isSolved(problem)],
  sometimes: ["solved by some samples only", (problem) => ratesOf(problem).some((rate) => rate > 0 && rate < 1)],
  repaired: ["repaired in a later try", (problem) => "repaired" in problem],
  ...(isComparison && {
    apart: ["results differ", (problem) => differ(ratesOf(problem))],
    sides: ["solved by some results only", (problem) => differ(ratesOf(problem).map(Boolean))],
  }),
}));
const mean = (problem) => ratesOf(problem).reduce((a, b) => a + b, 0) / (known(problem).length || 1);
const spread = (problem) => known(problem).length ? Math.max(...ratesOf(problem)) - Math.min(...ratesOf(problem)) : 0;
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
const SELECTS = ["model", "category", "show", "order"];

/** Whether one sample matches the current filters. */
function matches(problem, model, sample) {
  if (wanted.model && wanted.model !== index.models[model]) return false;
  for (const key in CHIPS) {
    if (wanted[key].length && !CHIPS[key](sample).some((value) => wanted[key].includes(value))) return false;
  }
  if (hits === null) return true;
  const hit = hits.get(problem.id);
  return hit === true || Boolean(hit?.[model].includes(sample.index));
}

const matchesOf = (problem) =>
  problem.samples.flatMap((samples, model) => samples.filter((sample) => matches(problem, model, sample)));

/** The problems that are shown, in order. */
function chosenProblems() {
  const isOfKind = (KINDS.get(wanted.show) ?? KINDS.get(""))[1];
  const needsSample = Object.keys(CHIPS).some((key) => wanted[key].length);
  const chosen = problems.filter((problem) => {
    if (wanted.category && (problem.category ?? "uncategorized") !== wanted.category) return false;
    if (!isOfKind(problem)) return false;
    const matchesWhole = !needsSample && (hits === null || hits.get(problem.id) === true);
    return matchesWhole || matchesOf(problem).length > 0;
  });
  if (hasEpisodes && !isComparison) return chosen; // their table has its own order
  return chosen.sort((ORDERS.get(wanted.order) ?? ORDERS.get(""))[1]);
}

/** Show the list for other filters, and put them into the address. */
function changeFilters(changes) {
  const isOtherText = "text" in changes && changes.text !== wanted.text;
  wanted = { ...wanted, ...changes };
  page = 0;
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
  showSelect("model", isComparison, [["", "any result"], ...named(index.models)]);
  showSelect("category", categories.length > 1, [["", "all"], ...named(categories)]);
  showSelect("show", true, titles(KINDS).filter(([key]) => key !== "repaired" || hasRepairs));
  showSelect("order", !hasEpisodes || isComparison, titles(ORDERS));
  byId("filters").hidden = problems.length === 0;
}

/** `choices` has a value, a title and a meaning for each chip. Only those that occur or are chosen are shown. */
function showChips(key, samples, choices) {
  const counts = new Map();
  for (const value of samples.flatMap(CHIPS[key])) counts.set(value, (counts.get(value) ?? 0) + 1);
  const chips = choices.filter(([value]) => counts.has(value) || wanted[key].includes(value)).map(([value, title, meaning]) => {
    const isOn = wanted[key].includes(value);
    const toggled = isOn ? wanted[key].filter((other) => other !== value) : [...wanted[key], value];
    const attributes = { type: "button", class: "chip", title: meaning, "aria-pressed": String(isOn), "data-role": `${key}-${value}` };
    return make("button", { ...attributes, click: () => changeFilters({ [key]: toggled }) },
      key === "outcome" ? make("i", { class: "swatch o-" + value }) : "",
      title, make("span", { class: "count", "aria-hidden": "true" }, grouped(counts.get(value) ?? 0)));
  });
  const group = byId(`${key}-filter`);
  updateChildren(group, [group.firstElementChild, ...chips]);
  group.hidden = !wanted[key].length && [...counts.values()].every((count) => count === samples.length);
}

function showSelect(key, isUseful, choices) {
  const select = byId(`${key}-filter`);
  const isSame = choices.length === select.length && choices.every(([value], at) => select[at].value === value);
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
