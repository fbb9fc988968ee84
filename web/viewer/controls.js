// Connects the buttons, the keyboard, the slider and the timeline to the viewer.

import { find, isPresentation, part } from "#web/viewer/dom.js";
import { isFocusFromPointer, isFocusReturnedToNode } from "#web/viewer/pointer.js";

/** @import { Viewer } from "./viewer.js" */

/** Seeking snaps to a stop within this fraction of the axis. */
const SNAP_DISTANCE = 0.003;

/**
 * @param {Viewer} viewer
 * @param {1 | -1} direction
 */
function goToMilestone(viewer, direction) {
  const { narrators, stops, now } = viewer;
  const all = narrators.flatMap(({ steps, milestones }, run) =>
    milestones.map(({ step }) => stops.ofStep(run, steps[step])),
  );
  const ahead = all.filter((stop) => Math.sign(stop - stops.reached(now)) === direction);
  viewer.goToStop(direction > 0 ? Math.min(stops.last, ...ahead) : Math.max(-1, ...ahead));
}

/**
 * @param {Viewer} viewer
 * @param {number} position
 */
function goToPosition(viewer, position) {
  const { axis, stops } = viewer;
  const at = axis.time(position);
  const near = stops.all.findLastIndex((stop) => Math.abs(axis.position(stop.at) - position) < SNAP_DISTANCE);
  viewer.go(near >= 0 || at < stops.zero ? stops.momentOf(near) : stops.momentAt(at));
}

/** @param {Viewer} viewer */
function togglePlay(viewer) {
  if (viewer.host) return viewer.host.toggle();
  if (viewer.isPlaying()) return viewer.stopPlaying();
  if (viewer.stops.reached(viewer.now) === viewer.stops.last) viewer.goToStop(-1);
  viewer.play();
}

/**
 * @param {Viewer} viewer
 * @param {"presentation" | "detailed"} mode
 */
function toggleMode(viewer, mode) {
  document.body.classList.toggle(mode);
  if (mode === "presentation") {
    document.body.classList.remove("detailed");
    viewer.host?.presentation(isPresentation());
  }
  viewer.resize();
}

/** @type {Record<string, (viewer: Viewer) => void>} */
const KEYS = {
  "ArrowLeft": (viewer) => viewer.goBack(),
  "ArrowRight": (viewer) => viewer.goForward(),
  "PageDown": (viewer) => goToMilestone(viewer, 1),
  "PageUp": (viewer) => goToMilestone(viewer, -1),
  "Home": (viewer) => viewer.goToStop(-1),
  "End": (viewer) => viewer.goToEnd(),
  " ": togglePlay,
  "d": (viewer) => viewer.goToDifference(),
  "h": (viewer) => toggleMode(viewer, "presentation"),
  "Escape": (viewer) => isPresentation() && toggleMode(viewer, "presentation"),
};

/**
 * @param {Element} focused
 * @param {string} key
 */
function needsKey(focused, key) {
  if (key === "Escape") return !isPresentation() || focused.closest(".inspector, .message-sheet") !== null;
  if (key === " " && focused.matches("input[type=range]")) return false;
  // After an action in a node's menu, the user wants to stop or run the clock. Enter opens the node again.
  if (key === " " && focused.matches(".node-button") && isFocusReturnedToNode()) return false;
  // A click leaves the focus on a button, but only a keyboard user means to press it with the space bar.
  if (key === " " && focused.matches("button, summary, input[type=checkbox]")) return !isFocusFromPointer();
  return focused.matches("select, textarea, input:not(#time)");
}

/**
 * Handles a keyboard shortcut unless the focused element needs the key. The playground forwards its key events here.
 * @param {Viewer} viewer
 * @param {KeyboardEvent} event
 */
export function handleKey(viewer, event) {
  const isTaken = needsKey(/** @type {Element} */ (event.target), event.key);
  if (isTaken || event.ctrlKey || event.metaKey || event.altKey || !KEYS[event.key]) return;
  event.preventDefault();
  KEYS[event.key](viewer);
}

/** @param {Viewer} viewer */
export function bindControls(viewer) {
  const { signal } = viewer;
  document.addEventListener("keydown", (event) => handleKey(viewer, event), { signal });
  addEventListener("hashchange", () => viewer.show(viewer.stops.fromHash(location.hash)), { signal });
  addEventListener("resize", () => viewer.resize(), { signal });

  part(document, "#back").addEventListener("click", () => viewer.goBack());
  part(document, "#next").addEventListener("click", () => viewer.goForward());
  part(document, "#play").addEventListener("click", () => togglePlay(viewer));
  for (const button of document.querySelectorAll(".more")) {
    button.addEventListener("click", () => toggleMode(viewer, "detailed"));
  }
  for (const button of document.querySelectorAll(".leave")) {
    button.addEventListener("click", () => toggleMode(viewer, "presentation"));
  }

  const slider = find(document, "#time", HTMLInputElement);
  slider.addEventListener("input", () => goToPosition(viewer, slider.valueAsNumber / Number(slider.max)));
  for (const timeline of viewer.timelines) {
    /** @param {PointerEvent} event */
    const follow = (event) => event.buttons && goToPosition(viewer, timeline.positionOf(event));
    timeline.svg.addEventListener("pointerdown", follow);
    timeline.svg.addEventListener("pointermove", follow);
  }

  const difference = find(document, "#difference", HTMLButtonElement);
  difference.hidden = viewer.views.length < 2;
  difference.disabled = !viewer.difference;
  difference.textContent = viewer.difference?.text ?? "Both runs have the same events.";
  difference.addEventListener("click", () => viewer.goToDifference());
}
