// Maps playback time to simulated time. Playback slows down while a labelled message is in flight,
// and speeds up during long waits.

// The playback time of a labelled message's flight, in milliseconds.
const TOUR_FLIGHT_MS = 1_700;
// The maximum playback time of all the waits in one step.
const TOUR_WAITS_MS = 5_500;

// Returns the duration of a step in milliseconds, and a function from 0..1 to the simulated time.
function tourPace(run, { from, at, messages = [] }) {
  const flights = messages.map((message) => [message.sent, run.landing(message)]);
  const times = [from, at, ...flights.flat().filter((time) => time > from && time < at)].sort((a, b) => a - b);
  const spans = times.slice(1).map((end, index) => {
    const start = times[index];
    return { start, length: end - start, isSlow: flights.some(([sent, landed]) => sent <= start && start < landed) };
  });
  const waiting = spans.reduce((sum, { length, isSlow }) => sum + (isSlow ? 0 : length), 0);
  const [slow, fast] = [run.latency / TOUR_FLIGHT_MS, Math.max(1_000, waiting / TOUR_WAITS_MS)];
  const msOf = ({ length, isSlow }) => length / (isSlow ? slow : fast);
  const duration = spans.reduce((sum, span) => sum + msOf(span), 0);
  function timeAt(fraction) {
    let left = fraction * duration;
    for (const span of spans) {
      if (left < msOf(span)) return Math.floor(span.start + (span.length * left) / msOf(span));
      left -= msOf(span);
    }
    return at;
  }
  return { duration, timeAt: (fraction) => (fraction < 1 ? timeAt(fraction) : at) };
}
