// Handles navigation through the run: buttons, keyboard shortcuts, the slider and links to a
// specific moment.

const SLIDER = document.getElementById("time");
const PLAY = document.getElementById("play");

// The moment currently displayed.
let now = momentOf(-1);
// The text of the current caption, used to estimate the reading time.
let captionText = "";
// The furthest position reached so far. The playground hides the timeline beyond this point to
// avoid giving away the outcome.
let seen = HOST.moved && STOPS.length ? 0 : 1;
// The wall-clock time of the last full redraw. Most animation frames only need a partial update.
let drawn = 0;
// The maximum interval between full redraws during playback, in milliseconds.
const REFRESH = 250;

function redraw() {
  drawn = performance.now();
  const captions = RUNS.map((run, index) => run.draw(now.at, now.counts[index]));
  captionText = captions.flat().join(" ");
  const position = positionOf(now);
  drawNow(position);
  SLIDER.value = Math.round(position * SLIDER.max);
  const summary = captions.map(([what]) => what).join(" ");
  SLIDER.setAttribute("aria-valuetext", `${duration(now.at - ZERO)}: ${summary}`);
  drawClock();
}

function drawNow(position) {
  seen = Math.max(seen, position);
  RUNS.forEach((run) => run.drawNow(position, seen));
}

// Draws one frame of playback.
function showPlaybackFrame(moment) {
  const before = now;
  now = moment;
  const hasChanged = moment.counts.some((count, run) => count !== before.counts[run]);
  const leavesStop = moment.at !== before.at && before.at === STOPS[stopAt(before)]?.at;
  if (hasChanged || leavesStop || performance.now() - drawn > REFRESH) redraw();
  else {
    RUNS.forEach((run) => run.drawTime(now.at));
    drawNow(positionOf(now));
    drawClock();
  }
  RUNS.forEach((run) => run.fly(before.at, now.at, rate()));
  HOST.passed?.(now.at);
}

// The name of the event at time zero. It may have no milestone, or be reported slightly later.
const ORIGIN = RUNS[0].milestones.find(({ step, at }) => step === 0 && at - ZERO < 50_000)?.text ?? "start";

const clockText = () => (now.counts.some(Boolean) ? `${elapsedText(now.at)} after the ${ORIGIN}` : "before any event");

function drawClock() {
  const stop = stopAt(now);
  document.getElementById("clock").replaceChildren(element("b", {}, clockText()), ` ${RUNS[0].clockAt(now.at)} UTC`);
  document.getElementById("link").href = momentHash();
  document.getElementById("back").disabled = stop < 0;
  document.getElementById("next").disabled = stop === STOPS.length - 1;
}

// Returns the URL fragment for the current moment, in the form `#t=MICROSECONDS`. Several stops can
// share a timestamp. If only the first N of them have been reached, `.N` is appended.
function momentHash() {
  const all = momentAt(now.at).counts;
  if (now.counts.every((count, run) => count === all[run])) return `#t=${now.at}`;
  return `#t=${now.at}.${stopAt(now) - stopAt(momentAt(now.at - 1))}`;
}

function momentFromHash() {
  const found = /^#t=(\d+)(?:\.(\d+))?$/.exec(location.hash);
  if (!found) return momentOf(-1);
  const at = Math.max(ZERO, Number(found[1]));
  if (found[2] === undefined) return momentAt(at);
  return momentOf(Math.min(stopAt(momentAt(at)), stopAt(momentAt(at - 1)) + Number(found[2])));
}

function show(moment) {
  now = moment;
  redraw();
}

// Jumps to a moment and updates the URL so that it can be shared.
function go(moment) {
  show(moment);
  if (HOST.moved) HOST.moved(now.at);
  else history.replaceState(null, "", momentHash());
}

function goToStop(stop) {
  stopPlaying();
  go(momentOf(Math.max(-1, Math.min(STOPS.length - 1, stop))));
}

const goBack = () => {
  const at = stopAt(now);
  // If the current time is between two stops, go back to the earlier stop.
  const isAtStop = at < 0 || now.at === STOPS[at].at;
  goToStop(isAtStop ? at - 1 : at);
};
const goForward = () => goToStop(stopAt(now) + 1);

// The stop index of each milestone.
const MILESTONE_STOPS = unique(
  RUNS.flatMap(({ steps, milestones }, run) => milestones.map(({ step }) => stopOf(run, steps[step]))),
).sort((a, b) => a - b);

const goToNextMilestone = () => goToStop(MILESTONE_STOPS.find((stop) => stop > stopAt(now)) ?? STOPS.length - 1);
const goToPreviousMilestone = () => goToStop(MILESTONE_STOPS.findLast((stop) => stop < stopAt(now)) ?? -1);

function goToDifference() {
  if (!DIFFERENCE) return;
  stopPlaying();
  go(differenceMoment());
}

// Toggles presentation mode, which uses larger text and shows fewer details.
function togglePresentation() {
  document.body.classList.toggle("presentation");
  HOST.presentation?.(isPresentation());
  drawTimelines();
  redraw();
}

const KEYS = {
  "ArrowLeft": goBack,
  "ArrowRight": goForward,
  "PageDown": goToNextMilestone,
  "PageUp": goToPreviousMilestone,
  "Home": () => goToStop(-1),
  "End": () => goToStop(STOPS.length - 1),
  " ": togglePlay,
  "d": goToDifference,
  "h": togglePresentation,
};

// Handles a keyboard shortcut unless the focused element needs the key. The playground also
// forwards its key events here.
function handleKey(event) {
  const isTaken =
    event.target.matches("select, a, textarea, input:not(#time)") ||
    (event.key === " " && event.target.matches("button, summary"));
  if (isTaken || event.ctrlKey || event.metaKey || event.altKey || !KEYS[event.key]) return;
  event.preventDefault();
  KEYS[event.key]();
}

document.addEventListener("keydown", handleKey, { signal: HOST.signal });

document.getElementById("back").addEventListener("click", goBack);
document.getElementById("next").addEventListener("click", goForward);
PLAY.addEventListener("click", togglePlay);
SLIDER.addEventListener("input", () => {
  stopPlaying();
  go(momentAtPosition(SLIDER.value / SLIDER.max));
});
RUNS.forEach(({ timeline, pointerPosition }) => {
  const follow = (event) => {
    if (!event.buttons) return;
    stopPlaying();
    go(momentAtPosition(pointerPosition(event)));
  };
  timeline.addEventListener("pointerdown", follow);
  timeline.addEventListener("pointermove", follow);
});

function drawTimelines() {
  const marked = DIFFERENCE && { at: DIFFERENCE.at, text: "first difference", is: "difference" };
  RUNS.forEach((run) => run.drawTimeline(marked));
}

addEventListener("hashchange", () => show(momentFromHash()), { signal: HOST.signal });
addEventListener(
  "resize",
  () => {
    drawTimelines();
    redraw();
  },
  { signal: HOST.signal },
);

document.title = RUNS[0].title;
document.getElementById("link").hidden = Boolean(HOST.moved);
document.body.classList.toggle("inside", Boolean(HOST.moved));
// Large clusters keep their matrix, because it has the search box.
document.body.classList.toggle("uneventful", !STOPS.length && Boolean(document.querySelector(".search[hidden]")));
document.getElementById("run").textContent = RUNS.map(({ about }) => about).join(" · ");
if (RUNS.length > 1) {
  const button = document.getElementById("difference");
  button.textContent = differenceText();
  button.disabled = !DIFFERENCE;
  button.hidden = false;
  button.addEventListener("click", goToDifference);
}
now = HOST.at === undefined ? momentFromHash() : momentAt(HOST.at);
drawTimelines();
redraw();
