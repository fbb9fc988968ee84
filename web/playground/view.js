// Embeds the run viewer in an iframe and controls playback. The clock only advances when the user
// starts it or skips ahead.

const FRAME = $("view");
// The engine's latest reply to a `run` request.
let runResult = null;
// The scenario text of that reply. The editor's may be newer, or invalid.
let runText = null;
// The source of bus messages, whose class is loaded with the library.
let messageFeed = null;
// The current time, in microseconds since the start of the run.
let now = 0;
let viewer = null;
// The factor by which a timed playback exceeds the selected speed, or null in ordinary playback.
let speedFactor = null;
// Identifies the running call of `playUntil`, or is null if there is none.
let fastForward = null;

// Returns the latest time that can be displayed.
const endOfRun = () => Math.min(runResult.ended, restrictions?.end ?? Infinity);

// Loads the empty viewer into the iframe.
async function openFrame(html) {
  await new Promise((resolve) => {
    FRAME.addEventListener("load", resolve, { once: true });
    FRAME.srcdoc = html;
  });
  FRAME.contentWindow.addEventListener("keydown", handleKey);
}

// Displays the latest run without changing the current time.
function showResult() {
  viewer?.stopPlaying();
  fastForward = null;
  now = Math.min(now, endOfRun());
  const { body, activeElement } = FRAME.contentDocument;
  const focused = document.activeElement === FRAME ? activeElement.closest(".node-button")?.dataset.node : undefined;
  viewer = FRAME.contentWindow.showRuns([runResult.page], {
    at: now,
    get end() {
      return endOfRun();
    },
    get pauses() {
      return scriptPanel?.root.isConnected ? scriptPanel.pauses() : [];
    },
    speed: () => SPEEDS[$("speed").value] * (speedFactor ?? 1),
    holdsCaptions: () => speedFactor === null,
    moved: (at) => {
      now = Math.round(at);
      stopTime();
      if (now > endOfRun()) seek(now);
      else drawMoment();
    },
    passed: (at) => {
      now = at;
      drawMoment();
    },
    ended: async () => {
      if (await enqueue(extendScript)) startTime();
      else drawMoment();
    },
    toggle: toggleTime,
    chosen: (name) => {
      choose(name);
      return offerId(name) || answerChallengeDraft(name);
    },
    // A fast forward passes many windows of messages, and draws none of them.
    messages: (at, chosen) =>
      fastForward ? null : messageFeed.windowAt({ text: runText, at, nodes: runResult.page.nodes.length, chosen }),
    causes: (request) => ENGINE.ask({ ...request, text: runText }),
    presentation: (isPresentation) => document.body.classList.toggle("presentation", isPresentation),
    actions: (node) => (restrictions?.actions ?? actionsFor)(node),
    toggleLink,
  });
  // Restore keyboard focus to the node that had it.
  if (focused !== undefined) body.querySelector(`.node-button[data-node="${focused}"]`)?.focus({ preventScroll: true });
  drawMoment();
}

// Jumps to a time, rounded to whole microseconds as the engine requires.
function seek(at, isBeforeActions = false) {
  now = Math.round(Math.max(0, Math.min(at, endOfRun())));
  if (isBeforeActions) viewer.seekBeforeActions(now);
  else viewer.seek(now);
  drawMoment();
}

// Updates everything outside the viewer that depends on the current time.
function drawMoment() {
  drawClock();
  drawTerminal();
  dispatchEvent(new Event("moment"));
}

function drawClock() {
  const hasBegun = now >= runResult.page.zero && runResult.page.events.length > 0;
  $("now").textContent = hasBegun ? viewer.clockText() : `${(now / 1e6).toFixed(1)} s`;
  const [text, isPressed] = isPlaying() ? ["Stop", "true"] : ["Run", "false"];
  if ($("live").textContent === text) return;
  $("live").textContent = text;
  $("live").setAttribute("aria-pressed", isPressed);
}

const isPlaying = () => fastForward !== null || (viewer?.isPlaying() ?? false);

function stopTime() {
  const wasPlaying = isPlaying();
  viewer?.stopPlaying();
  fastForward = null;
  if (wasPlaying) drawMoment();
}

// Stops a fast forward, which holds the action queue, so that the next action happens at the displayed time.
function interruptFastForward() {
  if (fastForward && isFreePlay()) stopTime();
}

// Extends the script by one minute. Returns false if the run ended with a failure or has a fixed
// end.
const extendScript = async () =>
  runResult.ending === "done" && restrictions?.end === undefined && change({ ask: "go-on" }, undefined, AMENDMENT);

// The duration of one leg of `playUntil`, and the maximum number of legs.
const LEG_MS = 400;
const LEGS_MAX = 10;

// Plays quickly up to the given time. The legs end at events, so quiet periods take little time.
// Returns false if the user or a new run interrupts the playback.
async function playUntil(until) {
  stopTime();
  const end = Math.min(until, endOfRun());
  const token = (fastForward = {});
  const times = [...new Set(runResult.page.events.map(({ at }) => at).filter((at) => now < at && at < end)), end];
  const stride = Math.ceil(times.length / LEGS_MAX);
  const stops = [now, ...times.filter((_, index) => (times.length - 1 - index) % stride === 0)];
  const isAnimated = now < end && !matchMedia("(prefers-reduced-motion: reduce)").matches;
  const began = performance.now();
  for (let position = 0; isAnimated && position < stops.length - 1; position = (performance.now() - began) / LEG_MS) {
    const leg = Math.floor(position);
    seek(stops[leg] + (position - leg) * (stops[leg + 1] - stops[leg]));
    viewer.showPace("fast forward, not to scale");
    await new Promise(requestAnimationFrame);
    if (fastForward !== token) return false;
  }
  fastForward = null;
  seek(end);
  return true;
}

// Skips ahead by the given number of seconds.
const skip = (seconds) => enqueue(() => skipNow(seconds));

async function skipNow(seconds) {
  const wasPlaying = isPlaying();
  stopTime();
  const at = now + seconds * 1e6;
  while (at > runResult.ended && (await extendScript()));
  if (now >= runResult.ended && runResult.ending !== "done") notice(`No more time can pass: ${endOfRunText(runResult.failure)}.`);
  seek(at);
  if (wasPlaying) startTime();
}

// The playback speeds, as fractions of real time.
const SPEEDS = [0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1];

function drawSpeed() {
  const speed = SPEEDS[$("speed").value];
  const text = speed === 1 ? "full speed" : `1/${Math.round(1 / speed)}`;
  $("speed").nextElementSibling.value = text;
  $("speed").setAttribute("aria-valuetext", text);
}
$("speed").addEventListener("input", drawSpeed);

function setSpeed(speed) {
  $("speed").value = SPEEDS.indexOf(speed);
  drawSpeed();
}
drawSpeed();

// Starts playback. With a factor, it is timed: it must take as long as its button says, so the clock
// is not held at captions.
function startTime(factor = null) {
  speedFactor = factor;
  messageFeed.resume();
  viewer.play();
  drawMoment();
}

// A pending action has stopped the clock and may restart it, so the toggle must come after it.
const toggleTime = () => (isPlaying() ? stopTime() : enqueue(() => (isPlaying() ? stopTime() : startTime())));

// The number of seconds to skip for each shortcut key.
const JUMPS = { "0": 0.5, "1": 1, "5": 5 };
$("jumps").append(
  ...Object.entries(JUMPS).map(([key, seconds]) => {
    const text = `+${seconds === 0.5 ? "½" : seconds} s`;
    const jump = element("button", { "type": "button", "title": `Skip ahead ${seconds} s (key ${key})`, "aria-keyshortcuts": key }, text);
    jump.toggleAttribute("data-repeatable");
    jump.addEventListener("click", () => skip(seconds));
    return jump;
  }),
);

// Shortcuts work everywhere except in form fields and the scrollable terminal output.
function handleKey(event) {
  if (!session || $("playground-screen").hidden || event.defaultPrevented) return;
  if (event.target.matches("select, textarea, input:not([type=checkbox], [type=range])")) return;
  if (event.key !== " " && event.target.matches("#printed, #glossary")) return;
  if ($("picker").open || $("operation").open || event.ctrlKey || event.metaKey || event.altKey) return;
  if (JUMPS[event.key]) skip(JUMPS[event.key]);
  else if (event.view === window) viewer.handleKey(event);
}
addEventListener("keydown", handleKey);

$("live").addEventListener("click", toggleTime);
$("back").addEventListener("click", () => viewer?.goBack());
$("next").addEventListener("click", () => viewer?.goForward());
