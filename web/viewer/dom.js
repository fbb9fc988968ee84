// DOM helpers.

export const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");

export const rem = () => parseFloat(getComputedStyle(document.documentElement).fontSize);

// The modes are kept on the body, where they survive a new run of the playground.
export const isPresentation = () => document.body.classList.contains("presentation");
export const isDetailed = () => document.body.classList.contains("detailed");

/**
 * Creates an element. String children become text nodes and are never parsed as HTML.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Record<string, string | number>} attributes
 * @param {(Node | string)[]} children
 */
export function element(tag, attributes = {}, ...children) {
  const created = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, String(value));
  created.append(...children);
  return created;
}

/**
 * Returns an element of page.html.
 * @template {Element} T
 * @param {ParentNode} root
 * @param {string} selector
 * @param {new () => T} type
 */
export function find(root, selector, type) {
  const found = root.querySelector(selector);
  if (!(found instanceof type)) throw new Error(`the page has no ${selector}`);
  return found;
}

/**
 * @param {ParentNode} root
 * @param {string} selector
 */
export const part = (root, selector) => find(root, selector, HTMLElement);

/**
 * Leaves unchanged text alone, because screen readers announce every change.
 * @param {Element} target
 * @param {string} text
 */
export function setText(target, text) {
  if (target.textContent !== text) target.textContent = text;
}
