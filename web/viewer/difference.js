// Finds the first difference between two runs.

// Steps with the same caption are considered equal if they are at most this many microseconds
// apart.
const TOLERANCE = 100_000;

// The first step at which the two runs differ, as `{ run, at, end, what, later }`. If the step also
// occurs later in the other run, `later` is its time there. Null if there is only one run or the
// runs are identical.
const DIFFERENCE = (() => {
  if (RUNS.length < 2) return null;
  const allHeadlines = RUNS.map((run) => run.headlines());
  const times = allHeadlines.map((headlines) => {
    const all = new Map();
    headlines.forEach(({ at, what }) => all.set(what, [...(all.get(what) ?? []), at]));
    return all;
  });
  const first = allHeadlines.map((headlines, run) => {
    const others = (what) => times[1 - run].get(what) ?? [];
    const step = headlines.find(({ at, what }) => !others(what).some((time) => Math.abs(time - at) <= TOLERANCE));
    return step && { ...step, run, later: others(step.what).find((time) => time > step.at) };
  });
  return first.filter(Boolean).sort((a, b) => a.at - b.at)[0] ?? null;
})();

// Describes the first difference in one sentence.
function differenceText() {
  if (!DIFFERENCE) return "Both runs have the same events.";
  const { run, at, what, later } = DIFFERENCE;
  const [here, there] = [RUNS[run].name, RUNS[1 - run].name];
  const when = `First difference at ${duration(at - ZERO)}: `;
  return later === undefined
    ? `${when}only in ${here}, ${what}`
    : `${when}${duration(later - at)} earlier in ${here} than in ${there}, ${what}`;
}

// Returns the moment just after the first differing step.
const differenceMoment = () => {
  return momentOf(stopOf(DIFFERENCE.run, DIFFERENCE));
};
