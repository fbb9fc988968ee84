// Playback. A standalone page pauses at each step long enough to read the caption and skips quickly
// over the gaps. The playground plays at the chosen speed, but holds the clock at important steps
// so that their headline and messages can be seen.

// The kinds of steps at which the playground holds the clock.
const HELD_KINDS = [
  ...["down", "up", "partition", "cut", "mend", "heal", "lost"],
  ...["suspect", "reported", "fail", "candidate", "election", "vote", "promoted"],
];
// How long the clock is held, in wall-clock milliseconds.
const HOLD_MS = 1200;
// Gaps between held steps are skipped if they would play for less than this many milliseconds,
// because the headline would flicker.
const MIN_GAP_MS = 400;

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
  // Speeds above real time are used to fast-forward, so they never hold the clock.
  const isHeld = stop !== null && speed <= 1 && STOPS[stop].steps.some(({ is }) => HELD_KINDS.includes(is));
  const isSkipped = isHeld && normalMs < MIN_GAP_MS && from.at === STOPS[stop - 1]?.at;
  return { from, stop, to, durationMs: isSkipped ? 0 : normalMs, holdMs: () => (isHeld ? HOLD_MS : 0), speed };
}

const segmentFrom = (moment) => (HOST.moved ? liveSegment : captionSegment)(moment, stopAt(moment) + 1);

// Returns the playback rate in virtual microseconds per real millisecond, so 1000 is real time.
const rate = () => (segment ? (segment.to - segment.from.at) / Math.max(1, segment.durationMs) : 0);

function tick(wall) {
  frame = requestAnimationFrame(tick);
  for (let count = 0; count < 20; count++) {
    segment.began ??= wall;
    // Restart the segment if the user has changed the speed.
    if (HOST.speed && !segment.isOver && segment.speed !== HOST.speed()) return play();
    const fraction = (wall - segment.began) / segment.durationMs;
    if (fraction < 1) {
      const at = Math.floor(segment.from.at + fraction * (segment.to - segment.from.at));
      // Rounding can reach the end, where `momentAt` would apply every step with that timestamp.
      return showPlaybackFrame(momentAt(Math.min(at, segment.to - 1)));
    }
    if (!segment.isOver) {
      segment.isOver = true;
      showPlaybackFrame(segment.stop === null ? momentAt(segment.to) : momentOf(segment.stop));
      segment.until = segment.began + segment.durationMs + segment.holdMs();
    }
    if (wall < segment.until) return RUNS.forEach((run) => run.drawTime(now.at));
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
  // Bring the countdowns up to date, and clear any messages that are still being animated.
  redraw();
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
