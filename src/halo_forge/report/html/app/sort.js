// Sorts the page's main table: the results, or the list of runs. Clicks on a heading sort, reverse, and restore the order.

let sorting = { title: null, clicks: 0 };

/** Sort the table in `root`, which is the page or a fresh copy of it. Cells without a value come last. */
function sortTable(root) {
  const table = root.querySelector("table.sortable");
  if (!table) return;
  const headings = [...table.tHead.rows[0].cells];
  const column = sorting.clicks ? headings.findIndex((heading) => heading.textContent === sorting.title) : -1;
  const rows = [...table.querySelectorAll("tr[data-position]")].sort((a, b) => a.dataset.position - b.dataset.position);
  headings.forEach((heading) => heading.removeAttribute("aria-sort"));

  if (column >= 0) {
    const isNumber = rows.some((row) => row.cells[column].dataset.number);
    const valueOf = (row) => (isNumber ? row.cells[column].dataset.number : row.cells[column].textContent.trim());
    const sign = isNumber === (sorting.clicks === 1) ? -1 : 1;
    const names = new Intl.Collator("en", { numeric: true });
    rows.sort((a, b) => {
      const x = valueOf(a), y = valueOf(b);
      return x && y ? sign * (isNumber ? x - y : names.compare(x, y)) : !x - !y;
    });
    headings[column].setAttribute("aria-sort", sign > 0 ? "ascending" : "descending");
  }
  rows.forEach((row) => row.parentNode.append(row)); // a model stays in its group of the ranking
}

document.addEventListener("click", (event) => {
  const title = event.target.closest(".sortable thead th:not(.meter)")?.textContent;
  if (!title) return;
  sorting = { title, clicks: title === sorting.title ? (sorting.clicks + 1) % 3 : 1 };
  sortTable(document);
});
sortTable(document);
