// Watches the pointer for a whole page, in order to ignore double clicks and to know how the focus was moved.

/**
 * @typedef {object} Press
 * @property {number} x
 * @property {number} y
 * @property {EventTarget | null} target
 * @property {number} at In milliseconds since the epoch.
 *
 * @typedef {object} PointerState
 * @property {Press | null} accepted The last press that became a click.
 * @property {boolean} hasMovedFocus
 * @property {boolean} hasReturnedToNode True from the closing of a node's sheet until the user tabs on.
 */

const DOUBLE_PRESS_MS = 500;
/** The largest distance between the presses of a pair, in pixels. A finger is less precise than a mouse. */
const SLOP = { mouse: 4, touch: 20 };
/** These take the focus or change their value on `mousedown`. Text must still be selected by a double click. */
const CONTROLS = "a, button, select, summary, input[type=range]";

// The playground and the viewer in its frame share the state, because the first press can uncover the other document.
const STATE = Symbol.for("pointer state");
const outermost = /** @type {{ [STATE]?: PointerState }} */ (frameElement?.ownerDocument ?? document);
const state = (outermost[STATE] ??= { accepted: null, hasMovedFocus: false, hasReturnedToNode: false });

/** Returns true if the focus is where a click or a tap has left it, and so the user has not chosen it by keyboard. */
export const isFocusFromPointer = () => state.hasMovedFocus;

/** Returns true if a node has the focus only because its sheet has closed. */
export const isFocusReturnedToNode = () => state.hasReturnedToNode;

export function noteFocusReturnedToNode() {
  state.hasReturnedToNode = true;
}

/**
 * @param {PointerEvent} event
 * @returns {Press}
 */
function pressOf({ clientX, clientY, timeStamp, target }) {
  const { x, y } = frameElement?.getBoundingClientRect() ?? { x: 0, y: 0 };
  return { x: x + clientX, y: y + clientY, target, at: performance.timeOrigin + timeStamp };
}

/**
 * @param {Press} press
 * @param {number} slop
 */
function followsClick({ x, y, at }, slop) {
  const { accepted } = state;
  return accepted !== null && at - accepted.at < DOUBLE_PRESS_MS && Math.hypot(x - accepted.x, y - accepted.y) <= slop;
}

/**
 * Returns true for a control that counts every click, if the previous click was on it too.
 * @param {EventTarget | null} target
 */
const isRepeatable = (target) =>
  target instanceof Element && target.hasAttribute("data-repeatable") && target === state.accepted?.target;

/**
 * Hides the second half of every double click or double tap from the page. The first half often replaces the control
 * under the pointer, so the second would operate one that the user has not seen.
 */
export function watchPointer() {
  /** @type {Press | null} */
  let press = null;
  let isTouch = false;
  let isSoon = false;

  /**
   * The system counts the clicks of a mouse, by the user's own settings, but not every browser counts taps. In a longer
   * series, one click is accepted per interval, so that a step button can still be pressed again and again.
   * @param {MouseEvent} event
   */
  const isRepeat = ({ detail, target }) => !isRepeatable(target) && (detail === 2 || (isSoon && detail > (isTouch ? 0 : 2)));

  /** @param {PointerEvent} event */
  function onPointerDown(event) {
    state.hasMovedFocus = true;
    press = pressOf(event);
    isTouch = event.pointerType !== "mouse";
    isSoon = followsClick(press, isTouch ? SLOP.touch : SLOP.mouse);
    if (isSoon) event.stopImmediatePropagation();
  }

  /** @param {PointerEvent} event */
  function onPointerMove(event) {
    // The timeline follows a pressed pointer.
    if (isSoon && event.buttons) event.stopImmediatePropagation();
  }

  /** @param {MouseEvent} event */
  function onMouseDown(event) {
    if (isRepeat(event) && event.target instanceof Element && event.target.closest(CONTROLS)) event.preventDefault();
  }

  /** @param {MouseEvent} event */
  function onClick(event) {
    if (isRepeat(event)) {
      event.preventDefault();
      event.stopImmediatePropagation();
    } else if (event.detail > 0) {
      state.accepted = press;
    }
  }

  /** @param {KeyboardEvent} event */
  function onKeyDown({ key }) {
    if (key === "Tab" || key === "Enter") state.hasMovedFocus = false;
    if (key === "Tab") state.hasReturnedToNode = false;
  }

  const first = { capture: true };
  addEventListener("pointerdown", onPointerDown, first);
  addEventListener("pointermove", onPointerMove, first);
  addEventListener("mousedown", onMouseDown, first);
  addEventListener("click", onClick, first);
  addEventListener("keydown", onKeyDown, first);
}
