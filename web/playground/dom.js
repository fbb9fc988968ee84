// DOM helpers that all screens share.

const $ = (id) => document.getElementById(id);

// Creates an element. String children become text nodes and are never parsed as HTML.
function element(tag, attributes = {}, ...children) {
  const created = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value);
  created.append(...children);
  return created;
}

// Renders text, turning spans in backticks into `code` elements.
const prose = (text) =>
  text.split("`").map((part, index) => (index % 2 ? element("code", {}, part) : part.replace(/\s+/g, " ")));

const paragraph = (text, attributes = {}) => element("p", attributes, ...prose(text));

function button(text, act, attributes = {}) {
  const created = element("button", { type: "button", ...attributes }, ...prose(text));
  created.addEventListener("click", act);
  return created;
}
