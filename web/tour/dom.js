// Helpers for the tour's markup, which is in playground.html.

/** @param {string} name */
export function part(name) {
  const found = document.getElementById(`tour-${name}`);
  if (!found) throw new Error(`the page has no #tour-${name}`);
  return found;
}

/**
 * @param {string} tag
 * @param {Record<string, string>} attributes
 * @param {(Node | string)[]} children
 */
export function element(tag, attributes = {}, ...children) {
  const created = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value);
  created.append(...children);
  return created;
}

/**
 * Avoids rewriting the same text, which screen readers would announce again.
 * @param {string} name
 * @param {string} text
 */
export function setText(name, text) {
  if (part(name).textContent !== text) part(name).textContent = text;
}
