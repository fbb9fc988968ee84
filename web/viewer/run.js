// Creates the view for one run. When two runs are compared, they share the axis and the controls.
// `RUN` is the run's data, `BOX` its container element and `INDEX` its position on the page.
function showRun(RUN, BOX, INDEX) {
  // The per-run scripts are inserted here.

  // State can only be replayed forwards, so seeking backwards rebuilds it from the start.
  let state = new State();

  // Draws the state at the given moment and returns the caption as `[headline, explanation]`.
  function draw(at, count) {
    if (state.applied > count) state = new State();
    state.advance(count);
    state.time = at;
    const step = currentStep(state);
    const texts = drawHeadline(state, step);
    drawStage(state, step);
    // Messages are only drawn at the instant of their event.
    drawMessages(state, step?.at === at ? step : undefined);
    drawMatrix(state);
    drawPanel(state, step);
    markLane(chosen);
    drawRings(state, true);
    return texts;
  }

  // Updates only the animations and the waiting time. Used for frames with no new events.
  function drawTime(at) {
    state.time = at;
    if (longestSilence(state)) drawHeadline(state, currentStep(state));
    drawRings(state, false);
  }

  drawOutcome();
  part("divisions").hidden = !EVENTS.some(({ divisions }) => divisions?.length);
  part("which").textContent = RUN.scenario;
  return {
    name: RUN.scenario,
    title: RUN.title || RUN.scenario,
    about: [
      RUN.title && !INDEX ? `${RUN.title} · ` : "",
      `${RUN.scenario}, seed ${RUN.seed}, ${RUN.servers}, fingerprint ${RUN.fingerprint}`,
    ].join(""),
    steps: STEPS,
    milestones: MILESTONES,
    timeout: Math.max(...RUN.nodes.map((node) => node.timeout)),
    clockAt,
    countAt,
    draw,
    drawTime,
    fly,
    setHeartbeats,
    closeMenu,
    drawTimeline,
    drawNow,
    pointerPosition,
    headlines,
    timeline: TIMELINE,
  };
}

// Returns a copy of a run with all times shifted so that its first event is at `zero`.
function aligned(run, zero) {
  const by = zero - run.zero;
  if (!by) return run;
  const moved = (event) => {
    const times = ["at", "sent", "silent"].filter((time) => typeof event[time] === "number");
    return { ...event, ...Object.fromEntries(times.map((time) => [time, event[time] + by])) };
  };
  return {
    ...run,
    zero,
    start: new Date(Date.parse(run.start) - by / 1000).toISOString(),
    events: run.events.map(moved),
    workloads: run.workloads.map(({ name, outages, lost }) => ({
      name,
      outages: outages.map(([from, to, isOver]) => [from + by, to + by, isOver]),
      lost: lost.map(([from, to, writes]) => [from + by, to + by, writes]),
    })),
    log: run.log.map(([at, ...line]) => [at + by, ...line]),
  };
}

const [ZERO, RUNS] = (() => {
  const [{ zero }] = DATA;
  const box = document.querySelector(".run");
  const boxes = DATA.map((_, index) => (index ? box.cloneNode(true) : box));
  box.after(...boxes.slice(1));
  document.body.classList.toggle("two", DATA.length > 1);
  return [zero, DATA.map((run, index) => showRun(aligned(run, zero), boxes[index], index))];
})();
