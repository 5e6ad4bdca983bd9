// Shows the answers that a model is still writing. Each keeps its element, so that reading and scrolling go on.

const writingByKey = new Map();

function showWriting({ title, pace, answers }) {
  byId("writing").hidden = answers.length === 0;
  byId("h-writing").textContent = title;
  byId("writing-pace").textContent = pace;

  const keys = new Set(answers.map((answer) => answer.name));
  for (const [key, fold] of writingByKey) {
    if (keys.has(key)) continue;
    fold.remove();
    writingByKey.delete(key);
  }
  answers.forEach(showWrittenAnswer);
}

function showWrittenAnswer({ name, state, text }) {
  if (!writingByKey.has(name)) {
    const fold = make("details", { open: writingByKey.size === 0 }, make("summary"), make("pre", { tabindex: 0 }));
    fold.addEventListener("toggle", () => (fold.lastChild.scrollTop = fold.lastChild.scrollHeight));
    writingByKey.set(name, fold);
    byId("writing").append(fold);
  }
  const [summary, block] = writingByKey.get(name).children;
  const followsEnd = block.scrollHeight - block.scrollTop - block.clientHeight < 8;
  summary.replaceChildren(...visible(name), make("small", {}, ` ${state}`));
  block.replaceChildren(...visible(text));
  if (followsEnd) block.scrollTop = block.scrollHeight;
}
