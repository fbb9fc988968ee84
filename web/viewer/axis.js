// Maps moments to horizontal positions from 0 to 1. Half of the width is proportional to time and
// half is divided evenly among the stops, so that a two-second timeout and a two-millisecond
// election are both visible.
//
// A moment is a time plus the number of events applied in each run.

// Gaps longer than this many microseconds are collapsed.
const MAX_GAP = 3 * Math.max(1, ...RUNS.map(({ timeout }) => timeout)) * 1000;
// The left and right margins, as fractions of the width.
const [LEFT_MARGIN, RIGHT_MARGIN] = [0.04, 0.08];

// The positions where the step buttons stop. Simultaneous steps from different runs share a stop.
const STOPS = (() => {
  const next = RUNS.map(() => 0);
  const stops = [];
  for (;;) {
    const coming = RUNS.map(({ steps }, run) => steps[next[run]]);
    const at = Math.min(...coming.map((step) => step?.at ?? Infinity));
    if (at === Infinity) return stops;
    const ends = coming.map((step, run) =>
      step?.at === at ? step.end : Math.min(RUNS[run].countAt(at), step?.begin ?? Infinity),
    );
    stops.push({ at, ends, steps: coming.filter((step) => step?.at === at) });
    coming.forEach((step, run) => (next[run] += step?.at === at ? 1 : 0));
  }
})();

// Returns the index of the stop at the end of a step.
const stopOf = (run, { at, end }) => firstWhere(STOPS, (stop) => stop.at >= at && stop.ends[run] >= end);

const AXIS = (() => {
  const pauses = STOPS.map((stop, index) => (index ? stop.at - STOPS[index - 1].at : 0));
  const folded = pauses.map((pause) => Math.min(pause, MAX_GAP));
  const time = folded.reduce((sum, pause) => sum + pause, 0) || 1;
  const space = 1 - LEFT_MARGIN - RIGHT_MARGIN;
  const weight = (pause) => space * ((0.5 * pause) / time + 0.5 / Math.max(1, STOPS.length - 1));
  let x = LEFT_MARGIN;
  const positions = STOPS.map((_, index) => (x += index ? weight(folded[index]) : 0));
  const folds = STOPS.map((_, index) => index).filter((index) => pauses[index] > MAX_GAP);
  return { positions, folds };
})();

// Returns the index of the last stop that has been reached, or -1 if no stop has been reached yet.
const stopAt = ({ at, counts }) =>
  firstWhere(STOPS, (stop) => stop.at > at || stop.ends.some((end, run) => end > counts[run])) - 1;

// Interpolates the position of a time between `stop` and the next stop. Snaps to the next stop if
// some of its events have already been applied.
function positionAfterStop(stop, at, isInsideNext) {
  if (stop < 0) return isInsideNext && STOPS.length ? AXIS.positions[0] : 0;
  const from = AXIS.positions[stop];
  const next = STOPS[stop + 1];
  if (!next) return from + RIGHT_MARGIN * Math.min(1, (at - STOPS[stop].at) / 1e6);
  if (at === next.at && isInsideNext) return AXIS.positions[stop + 1];
  const pause = next.at - STOPS[stop].at;
  const fraction = pause ? Math.min(1, Math.max(0, (at - STOPS[stop].at) / pause)) : 0;
  return from + fraction * (AXIS.positions[stop + 1] - from);
}

// Returns the axis position for time `at`, after `count` events of the given run have been applied.
function positionOfCount(run, at, count) {
  const stop = firstWhere(STOPS, (stop) => stop.at > at || stop.ends[run] > count) - 1;
  return positionAfterStop(stop, at, count > (STOPS[stop]?.ends[run] ?? 0));
}

function positionOf(moment) {
  const stop = stopAt(moment);
  const ends = STOPS[stop]?.ends;
  return positionAfterStop(
    stop,
    moment.at,
    moment.counts.some((count, run) => count > (ends?.[run] ?? 0)),
  );
}

// Returns the moment for time `at`, including all events up to that time.
const momentAt = (at) => ({ at, counts: RUNS.map((run) => run.countAt(at)) });

const momentOf = (stop) =>
  stop < 0 ? { at: ZERO, counts: RUNS.map(() => 0) } : { at: STOPS[stop].at, counts: STOPS[stop].ends };

// Converts a horizontal position back to a moment.
function momentAtPosition(position) {
  const stop = AXIS.positions.findLastIndex((x) => x <= position + 1e-9);
  if (stop < 0 || stop === STOPS.length - 1) return momentOf(stop);
  const [from, to] = [AXIS.positions[stop], AXIS.positions[stop + 1]];
  const [start, end] = [STOPS[stop].at, STOPS[stop + 1].at];
  const at = Math.round(start + ((end - start) * (position - from)) / (to - from));
  // Several stops can share a timestamp, so snap to the stop itself rather than to its time.
  if (at <= start || at >= end) return momentOf(stop);
  return momentAt(at);
}
