// Shows the answers that a model is still writing. Each keeps its element, so that reading and scrolling go on.

const writingByKey = new Map(); // each has its `fold`, the `block` in it, and the `text` that this shows

/** The server sends the texts of these answers. */
const openedAnswers = () => [...writingByKey].filter(([, one]) => one.fold.open).map(([key]) => key);
const showsItsEnd = (block) => block.scrollHeight - block.scrollTop - block.clientHeight < 8;

function showWriting({ title, pace, answers }) {
  const keys = new Set(answers.map((answer) => answer.key));
  let opensNext = writingByKey.size === 0;
  for (const [key, { fold, block }] of writingByKey) {
    if (keys.has(key)) continue;
    if (fold.open && (!showsItsEnd(block) || fold.matches(":hover, :focus-within"))) { // it is being read
      updateChildren(fold.querySelector("small"), [document.createTextNode(" no longer being written")]);
      continue;
    }
    opensNext ||= fold.open;
    fold.remove();
    writingByKey.delete(key);
  }
  answers.forEach(showWrittenAnswer);
  if (opensNext && answers.length && !openedAnswers().length) writingByKey.get(answers[0].key).fold.open = true;

  byId("writing").hidden = writingByKey.size === 0 && !pace;
  byId("h-writing").textContent = title;
  byId("writing-pace").textContent = pace;
}

function showWrittenAnswer(answer) {
  if (!writingByKey.has(answer.key)) addWrittenAnswer(answer);
  const entry = writingByKey.get(answer.key);
  const { fold, block } = entry;
  fold.firstChild.replaceChildren(...visible(answer.name), make("small", {}, ` ${answer.state}`));
  if (answer.text === null) return;

  const followsEnd = showsItsEnd(block);
  if (answer.text.startsWith(entry.text)) block.append(...visible(answer.text.slice(entry.text.length)));
  else block.replaceChildren(...visible(answer.text));
  entry.text = answer.text;
  if (followsEnd) block.scrollTop = block.scrollHeight;
}

function addWrittenAnswer(answer) {
  const block = make("pre", { tabindex: 0 });
  const fold = make("details", {}, make("summary"), promptOfAnswer(answer), block);
  fold.addEventListener("toggle", () => {
    block.scrollTop = block.scrollHeight;
    if (fold.open && !block.hasChildNodes()) pollNow();
  });
  writingByKey.set(answer.key, { fold, block, text: "" });
  const list = byId("writing").querySelector(".answers") ?? byId("writing").appendChild(make("div", { class: "answers" }));
  list.append(fold);
}

function promptOfAnswer({ run, problem }) {
  const fold = make("details", { class: "prompt" }, make("summary", {}, "Prompt"));
  const load = async () => {
    const { stored } = await askServer("problem", { run, id: problem }, "");
    fold.append(plainBox("Prompt", stored?.prompt ?? "The run has not stored it."));
  };
  fold.addEventListener("toggle", () => load().catch(sayOffline), { once: true });
  return fold;
}
