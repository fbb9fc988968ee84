// Playback. A standalone page pauses at each step long enough to read the caption and skips quickly
// over the gaps. The playground plays at the chosen speed, but slows down for steps that would be
// too fast to see.

// The kinds of steps for which playback slows down.
const DECISIONS = ["suspect", "reported", "fail", "candidate", "election", "vote", "promoted"];
// The minimum playback time for a step in `DECISIONS`, in wall-clock milliseconds.
const MIN_DECISION_MS = 1200;

const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");

// The current playback segment, which runs from moment `from` to time `to`. It ends at `stop`,
// which may be null. It plays for `durationMs` and then pauses for `holdMs()`.
let segment = null;
let frame = null;

const isPlaying = () => frame !== null;

// Estimates the time needed to read the current caption, in milliseconds.
const readingTime = () => 900 + 28 * captionText.length;

// Returns the next segment to play on a standalone page. It ends at the next stop.
function captionSegment(from, next) {
  if (next === STOPS.length) return null;
  const isSeen = !reducedMotion.matches && STOPS[next].at - from.at >= 200_000;
  return { from, stop: next, to: STOPS[next].at, durationMs: isSeen ? 1200 : 0, holdMs: readingTime };
}

// Returns the next segment to play in the playground, at the speed selected by the user.
function liveSegment(from, next) {
  const speed = HOST.speed();
  const stop = STOPS[next]?.at <= HOST.end ? next : null;
  const to = stop === null ? HOST.end : STOPS[stop].at;
  if (stop === null && from.at >= to) return null;
  const normalMs = (to - from.at) / 1000 / speed;
  const isDecision = stop !== null && STOPS[stop].steps.some(({ is }) => DECISIONS.includes(is));
  return { from, stop, to, durationMs: isDecision ? Math.max(MIN_DECISION_MS, normalMs) : normalMs, holdMs: () => 0, speed };
}

const segmentFrom = (moment) => (HOST.moved ? liveSegment : captionSegment)(moment, stopAt(moment) + 1);

// Returns the playback rate in virtual microseconds per real millisecond, so 1000 is real time.
const rate = () => (segment ? (segment.to - segment.from.at) / Math.max(1, segment.durationMs) : 0);

function tick(wall) {
  frame = requestAnimationFrame(tick);
  for (let count = 0; count < 20; count++) {
    segment.began ??= wall;
    // Restart the segment if the user has changed the speed.
    if (HOST.speed && segment.speed !== HOST.speed()) segment = { ...segmentFrom(now), began: wall };
    const fraction = (wall - segment.began) / segment.durationMs;
    if (fraction < 1) {
      const at = Math.floor(segment.from.at + fraction * (segment.to - segment.from.at));
      return showPlaybackFrame(at < segment.to ? momentAt(at) : segment.from);
    }
    if (!segment.isOver) {
      segment.isOver = true;
      showPlaybackFrame(segment.stop === null ? momentAt(segment.to) : momentOf(segment.stop));
      segment.until = segment.began + segment.durationMs + segment.holdMs();
    }
    if (wall < segment.until) return;
    // Do not try to catch up after the tab has been in the background.
    const began = Math.max(segment.until, wall - 100);
    segment = segmentFrom(now);
    if (!segment) return end();
    segment.began = began;
  }
}

function end() {
  stopPlaying();
  HOST.ended?.();
}

function stopPlaying() {
  if (!isPlaying()) return;
  cancelAnimationFrame(frame);
  frame = null;
  segment = null;
  PLAY.textContent = "Run";
  // Clear any messages that are still being animated.
  RUNS.forEach((run) => run.drawTime(now.at));
}

function play() {
  stopPlaying();
  segment = segmentFrom(now);
  if (!segment) return end();
  PLAY.textContent = "Stop";
  frame = requestAnimationFrame(tick);
}

function togglePlay() {
  if (HOST.toggle) return HOST.toggle();
  if (isPlaying()) return stopPlaying();
  if (stopAt(now) === STOPS.length - 1) go(momentOf(-1));
  play();
}
