// Searches and ticks the list of runs, and keeps it up to date. The server says how long to wait in between.

/** Hide the runs in `root` that lack one of the searched words. */
function searchRuns(root) {
  const words = byId("run-search").value.toLowerCase().split(/\s+/);
  for (const row of root.querySelectorAll("#runs tbody tr")) {
    const text = [...row.cells].slice(0, -1).map((cell) => cell.textContent).join(" "); // without the date
    row.hidden = !words.every((word) => text.toLowerCase().includes(word));
  }
}

function countTicked() {
  const count = document.querySelectorAll("#runs input:checked").length;
  updateText("ticked", `${count} ticked`);
  byId("compare").disabled = count === 0;
}

function tick(selector, isTicked) {
  for (const box of document.querySelectorAll(selector)) box.checked = isTicked;
  countTicked();
}

/** Keep the search, the order and the ticks for going back. The browser itself would restore ticks by position. */
function keepChoices() {
  const ticked = [...document.querySelectorAll("#runs input:checked")].map((box) => box.value);
  history.replaceState({ search: byId("run-search").value, sorting, ticked }, "");
}

function restoreChoices() {
  if (history.state) {
    byId("run-search").value = history.state.search;
    sorting = history.state.sorting;
    for (const box of document.querySelectorAll("#runs input")) box.checked = history.state.ticked.includes(box.value);
    sortTable(document);
    searchRuns(document);
  }
  countTicked();
}

async function refreshRuns() {
  let pause = byId("runs").dataset.pause;
  try {
    if (!document.hidden) {
      const fresh = await fetchDocument("runs");
      const list = fresh.getElementById("runs");
      pause = list.dataset.pause;
      list.dataset.pause = byId("runs").dataset.pause; // another pause is no reason to draw the list again
      searchRuns(fresh);
      replaceLiveParts(fresh);
      countTicked();
      byId("offline").hidden = true;
    }
  } catch (error) {
    sayOffline(error);
  }
  setTimeout(refreshRuns, 1000 * pause);
}

byId("run-search").addEventListener("input", () => searchRuns(document));
byId("tick-all").addEventListener("click", () => tick("#runs tr:not([hidden]) input", true));
byId("tick-none").addEventListener("click", () => tick("#runs input", false));
addEventListener("change", countTicked);
addEventListener("submit", keepChoices);
addEventListener("click", (event) => event.target.closest("a") && keepChoices());
addEventListener("pageshow", restoreChoices);
setTimeout(refreshRuns, 1000 * byId("runs").dataset.pause);
