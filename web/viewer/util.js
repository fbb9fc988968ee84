// Formatting and DOM helpers that do not depend on a particular run.

// The maximum number of nodes to list by name. Longer lists are replaced by a count.
const NAMED_MAX = 4;

const plural = (count, single, several) => (count === 1 ? single : several);
// Returns the first index for which the predicate holds, or the length if there is none. Uses
// binary search, so the predicate must be monotonic.
function firstWhere(items, predicate) {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (predicate(items[middle])) high = middle;
    else low = middle + 1;
  }
  return low;
}

const rem = () => parseFloat(getComputedStyle(document.documentElement).fontSize);

const isPresentation = () => document.body.classList.contains("presentation");

// Returns a label that says why a node is down.
const downLabel = (how) => ({ "without power": "powered off", "ended by an error": "fatal error" })[how] ?? how;

const unique = (items) => [...new Set(items)];

function duration(us) {
  if (us < 1000) return `${Math.round(us)} µs`;
  if (us < 10_000) return `${(us / 1000).toFixed(1)} ms`;
  if (us < 1_000_000) return `${Math.round(us / 1000)} ms`;
  if (us < 10_000_000) return `${(us / 1e6).toFixed(2)} s`;
  if (us < 120_000_000) return `${Math.round(us / 1e6)} s`;
  return `${Math.round(us / 6e7)} min`;
}

// Formats a time as it appears on the clock, relative to the first event.
const elapsedText = (at) => `${((at - DATA[0].zero) / 1e6).toFixed(3)} s`;

const seconds = (ms) => `${Number((ms / 1000).toFixed(1))} s`;

const slotCount = (runs) => runs.reduce((sum, [first, last]) => sum + last - first + 1, 0);

// Formats slot ranges as `[prefix, text]`. The prefix can be hidden when space is tight.
function slotsParts(runs) {
  const count = slotCount(runs);
  if (runs.length > 2) return ["", `${count} slots`];
  const run = ([first, last]) => (first === last ? `${first}` : `${first}–${last}`);
  return [plural(count, "slot ", "slots "), runs.map(run).join(", ")];
}

const slotsText = (runs) => slotsParts(runs).join("");

// Creates an element. String children become text nodes and are never parsed as HTML.
function element(tag, attributes = {}, ...children) {
  const created = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value);
  created.append(...children);
  return created;
}

function svgElement(tag, attributes = {}, ...children) {
  const created = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value);
  created.append(...children);
  return created;
}
