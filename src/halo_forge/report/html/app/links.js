// Keeps the filters and the open sample in the address, after the #, so that each of them has a link.

/** The link to the list with `filters`, and to the problem, samples, column and step of `place` unless that is null. */
function linkTo(place, filters = wanted) {
  const parameters = new URLSearchParams();
  for (const [key, value] of Object.entries(filters)) {
    for (const one of [value].flat().filter(Boolean)) parameters.append(key, one);
  }
  if (place) {
    parameters.set("problem", place.id);
    if (place.at.some(Boolean)) parameters.set("sample", place.at.join("-"));
    if (place.step) parameters.set("step", place.step);
    if (isComparison && place.model !== undefined) parameters.set("column", place.model);
  }
  return "#" + (String(parameters) || "samples");
}

/** The link to the list with one more filter. In a comparison, it applies to the result in which it was clicked. */
function linkToFilter(key, value, model) {
  return linkTo(null, { ...wanted, page: "", [key]: [value], model: isComparison ? index.models[model] : "" });
}

async function followLink({ isFirst = false } = {}) {
  const address = location.hash;
  const parameters = new URLSearchParams(address.slice(1));
  const filters = noFilter();
  for (const key in filters) filters[key] = key in CHIPS ? parameters.getAll(key) : parameters.get(key) ?? "";
  const id = parameters.get("problem");
  const wasOpen = shown !== null;
  if (id === null) closeDetail();
  if (isFirst || linkTo(null, filters) !== linkTo(null)) {
    const isOtherText = filters.text !== wanted.text;
    wanted = filters;
    byId("text-filter").value = wanted.text;
    showControls();
    await (isOtherText ? searchAndShow() : showList());
    if (location.hash !== address) return; // the user has moved on during the search
  }
  if (id === null) {
    if (address && !wasOpen) (byId(address.slice(1)) ?? byId("samples")).scrollIntoView();
  } else if (problemById.has(id)) {
    const at = (parameters.get("sample") ?? "").split("-").map(Number);
    const step = Number(parameters.get("step"));
    const model = parameters.has("column") || step ? Number(parameters.get("column")) : undefined;
    showDetail({ id, at: allModels().map((other) => at[other] ?? at[0]), step, model });
  } else {
    complain(new Error(`there is no problem ${id} here`));
  }
}

function setUpLinks() {
  addEventListener("hashchange", () => followLink());
  document.addEventListener("click", (event) => {
    const link = event.target.closest("main a[href^='#'], #contents a");
    const target = link?.getAttribute("href"); // a link in a chart has no `hash`
    if (link?.matches("#contents a") || target === location.hash) { // the filters stay as they are
      event.preventDefault();
      const section = byId(target.slice(1)) ?? byId("samples");
      section.scrollIntoView();
      section.focus({ preventScroll: true });
    }
  });
}
