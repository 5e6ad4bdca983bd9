// Shows how a suite is doing: the time that it has left, and a line for each model.

function showSuites(suites) {
  if (!byId("suites")) {
    if (!suites.length) return;
    byId("writing").before(make("div", { id: "suites" }));
    byId("before-samples").after(byId("writing")); // the ranking so far comes before the running answers
  }
  const place = byId("suites");
  while (place.children.length > suites.length) place.lastChild.remove();
  suites.forEach((suite, at) => {
    const card = place.children[at] ?? place.appendChild(make("details", { class: "card suite" }, make("summary"), make("ul")));
    // The ranking of a suite that has ended says all. In between, the card stays as the reader has folded it.
    if (card.dataset.hasEnded !== String(suite.hasEnded)) card.open = !suite.hasEnded || !byId("summary");
    card.dataset.hasEnded = suite.hasEnded;
    updateChildren(card.firstChild, [make("b", {}, suite.title), make("small", {}, suite.facts)]);
    keepingFocus(card, () => updateChildren(card.lastChild, suite.rows.map(suiteRow)));
  });
}

function suiteRow({ name, address, status, judged, total, progress, messages }) {
  const count = total === null ? [] : [
    make("progress", { value: judged, max: total, "aria-hidden": "true" }),
    `${judged.toLocaleString("en")} of ${total.toLocaleString("en")} judged`,
  ];
  return make("li", {},
    make(address ? "a" : "span", { class: "name", href: address ?? undefined, "data-role": `run ${name}` }, ...visible(name)),
    make("b", { class: `badge is-${status}` }, status),
    make("span", { class: "judged" }, ...count),
    make("div", { class: "news" }, make("p", {}, ...visible(progress)),
      ...messages.map((message) => make("p", { class: "message" }, ...visible(message)))));
}
