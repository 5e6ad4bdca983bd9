// Shows a reply as Markdown, from the tree that markdown.py has parsed. Only the elements named here are made, with no
// attribute that could load or run anything. The reader can switch to the raw text, and a search shows that too.

const MARKDOWN_TAGS = new Set(["p", "ul", "ol", "strong", "code", "table", "thead", "tbody", "tr", "th", "td"]);
const PLAIN_FENCES = new Set(["", "text", "txt", "plaintext", "console", "output"]);
const MOST_MARKS = 200;
let showsRawText = false;

const isSearched = (text) => Boolean(wanted.text) && finder(wanted.text)(text);

/** The rendered `tree` of `text`; null if the text has to be shown as it is. `language` is that of unnamed fences. */
function rendered(text, tree, language = "") {
  if (!tree || showsRawText || isSearched(text)) return null;
  return make("div", { class: "markdown", dir: "ltr" }, ...markdownNodes(tree, language));
}

/** The same in a frame that the keyboard can scroll. */
function renderedBox(label, text, tree, language) {
  const content = rendered(text, tree, language);
  return content && make("div", { class: "framed", tabindex: "0", role: "region", "aria-label": label }, content);
}

function markdownNodes(nodes, language) {
  return nodes.flatMap((node) => (typeof node === "string" ? visible(node) : markdownElement(node, language)));
}

function markdownElement([tag, ...content], language) {
  if (tag === "pre") return fencedCode(...content, language);
  if (tag === "hr") return make("hr", {});
  if (tag === "li") return make("li", { value: content[0] || undefined }, ...markdownNodes(content.slice(1), language));
  const nodes = markdownNodes(content, language);
  if (/^h\d$/.test(tag)) return make("p", { class: "title" }, ...nodes); // it must not look like a heading of the page
  return make(MARKDOWN_TAGS.has(tag) ? tag : "span", {}, ...nodes);
}

function fencedCode(info, code, language) {
  const name = info.split(/\s/, 1)[0].toLowerCase() || language;
  const element = name === "diff" && code.trim()
    ? patchBox(code, "Code", { hasHeader: /^@@/m.test(code) })
    : box("Code", PLAIN_FENCES.has(name) ? visible(code) : coloured(code, LANGUAGE_OF_FENCE[name] ?? name), "code");
  if (info) element.prepend(make("span", { class: "info" }, ...visible(info))); // it may name a file
  return element;
}

/** `text` as nodes, in which the text of the search is marked. */
function marked(text) {
  if (!wanted.text) return visible(text);
  const needle = new RegExp(wanted.text.replace(/[.*+?^${}()|[\]\\]/g, "\\$&"), "gi");
  const nodes = [];
  let at = 0;
  for (const found of [...text.matchAll(needle)].slice(0, MOST_MARKS)) {
    nodes.push(...visible(text.slice(at, found.index)), make("mark", {}, ...visible(found[0])));
    at = found.index + found[0].length;
  }
  return [...nodes, ...visible(text.slice(at))];
}

function folded(title, text, tree) {
  const isFound = title === "Thinking" && isSearched(text);
  const content = isFound ? box(title, marked(text)) : renderedBox(title, text, tree) ?? plainBox(title, text);
  return make("details", { open: isFound }, make("summary", {}, title), content);
}
