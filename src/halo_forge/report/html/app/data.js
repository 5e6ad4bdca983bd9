// The page's data: names, outcomes and outlines of episodes at once, and a problem's texts only when they are needed.
// The texts come from blocks within the file, or from the server of `halo-forge view`. Nothing else differs.

const UNJUDGED = {
  P: ["running", "the episode is still being played"],
  S: ["interrupted", "the run stopped during this episode, and continues it when it is resumed"],
  Q: ["waiting", "the episode has ended, and waits for its verdict"],
};
let index = null;
let problems = []; // the entries of the index, each with `samples`: by model, in the order of their `index`
let problemById = new Map();
let hasEpisodes = false;

function loadIndex(loaded) {
  index = loaded;
  problems = index.problems.map((entry, block) => ({ ...entry, block, samples: samplesOf(entry) }));
  problemById = new Map(problems.map((problem) => [problem.id, problem]));
  index.unjudged.forEach(addUnjudged);
  hasEpisodes = problems.some((problem) => problem.samples.flat().some((sample) => sample.episode));
}

function samplesOf(entry) {
  return entry.outcomes.map((letters, model) => [...letters].map((letter, position) => ({
    letter,
    index: entry.indices?.[model][position] ?? position,
    cause: index.causes[entry.causes?.[model][position]],
    isRepaired: entry.repaired?.[model].includes(position) ?? false,
    episode: entry.episodes?.[model][position] ?? null,
  })));
}

function addUnjudged({ id, model, ...sample }) {
  if (!problemById.has(id)) {
    const problem = { id, counts: index.models.map(() => null), samples: index.models.map(() => []) };
    problems.push(problem);
    problemById.set(id, problem);
  }
  const samples = problemById.get(id).samples[model];
  if (samples.some((other) => other.index === sample.index)) return;
  samples.push(sample);
  samples.sort((a, b) => a.index - b.index);
}

const taskOf = (problem) => (typeof index.tasks[problem.id] === "string" ? index.tasks[problem.id] : ""); // its start
const allModels = () => index.models.map((_, model) => model);
const rankedModels = () => index.order; // as in the table of results
const sampleAt = (problem, model, at) => problem.samples[model].find((sample) => sample.index === at);
const isUnjudged = (sample) => sample.letter in UNJUDGED;
const outcomeOf = (letter) => index.letters[letter] ?? UNJUDGED[letter][0];
const wordsOf = (letter) =>
  (letter === "N" && hasEpisodes ? index.facts.no_change[1] : index.words[outcomeOf(letter)] ?? UNJUDGED[letter][1]);
const glyphOf = (letter) => (letter === "A" ? "✓" : letter);
const spaced = (name) => name.replaceAll("_", " ");
const keyOf = (model) => "key m" + (model % 8) + (model < 8 ? "" : " again");
const grouped = new Intl.NumberFormat("en").format;
const counted = (number, word) => grouped(number) + " " + word + (number === 1 ? "" : "s");
const passedLater = (problem, model) => problem.later?.[model] ?? 0;
/** The share of a result's samples that passed in any try. */
const rateOf = (problem, model) => {
  const count = problem.counts[model];
  return count ? (count[0] + passedLater(problem, model)) / count[1] : null;
};
const passedWords = (problem, model) => {
  const [passed, samples] = problem.counts[model];
  const later = passedLater(problem, model);
  return `${passed} of ${samples} passed` + (later ? ` at the first try, ${later} more later` : "");
};

function duration(seconds) {
  if (seconds < 10) return `${seconds.toFixed(1)} s`;
  const whole = Math.round(seconds);
  const padded = (number) => String(number % 60).padStart(2, "0");
  if (whole < 60) return `${whole} s`;
  if (whole < 3600) return `${Math.floor(whole / 60)}m ${padded(whole)}s`;
  return `${Math.floor(whole / 3600)}h ${padded(Math.floor(whole / 60))}m`;
}

// A source has two functions:
//   texts(problem): its stored texts and its answers, or null if the report does not include them
//   search(text, isWanted): by problem id, true (all its samples match) or, by model, the indices of those that do

function fileSource() {
  const blocks = byId("blocks").textContent.split("\n");
  const texts = async (problem) => (blocks[problem.block] ? unpack(blocks[problem.block]) : null);

  async function search(text, isWanted) {
    const has = finder(text);
    const found = new Map();
    for (const problem of problems) {
      const content = await texts(problem);
      if (!isWanted()) break;
      if (has(problem.id) || has(content?.stored?.prompt)) {
        found.set(problem.id, true);
      } else if (content) {
        const matching = (answers) => answers.filter((answer) => searchedTexts(answer).some(has));
        found.set(problem.id, content.answers.map((answers) => matching(answers).map((answer) => answer.index)));
      }
    }
    return found;
  }
  return { texts, search };
}

function serverSource() {
  let lastSearch = Promise.resolve();
  function search(text, isWanted) {
    // One at a time, so that the server does not work on every text that the user has typed over.
    const next = async () => new Map(isWanted() ? await askServer("search", { text }) : []);
    lastSearch = lastSearch.then(next, next);
    return lastSearch;
  }
  return { texts: (problem) => askServer("problem", { id: problem.id }), search };
}

async function unpack(base64) {
  if (typeof DecompressionStream === "undefined") {
    throw new Error("this browser is too old to show samples (needs Chrome 80, Firefox 113 or Safari 16.4)");
  }
  const binary = atob(base64);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < binary.length; at++) bytes[at] = binary.charCodeAt(at);
  const stream = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("deflate"));
  return JSON.parse(await new Response(stream).text());
}

/** A function that says whether a value contains `text`, in any case. */
function finder(text) {
  const needle = text.toLowerCase();
  return (value) => typeof value === "string" && value.toLowerCase().includes(needle);
}

// The server searches the same texts: see view/search.py.
const textsOfStep = (step) =>
  [step.text, step.reasoning, step.formatError, step.rejectedCalls, ...step.calls.flatMap((call) => [call.command, call.output])];
const searchedTexts = (answer) => [
  answer.text, answer.reasoning, answer.detail, answer.stdout, answer.feedback,
  ...(answer.episode?.steps ?? []).flatMap(textsOfStep),
  ...(answer.later ?? []).flatMap(searchedTexts),
];

function complain(error) {
  const place = byId("trouble");
  place.textContent = "The samples cannot be shown: " + error.message;
  place.hidden = false;
}

function withdrawComplaint() {
  byId("trouble").hidden = true;
}

loadIndex(JSON.parse(byId("index").textContent));
const source = index.server ? serverSource() : fileSource();
