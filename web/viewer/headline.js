// Chooses the text above the stage. An event is the headline only at the instant when it happens,
// or while it is a fault that no node has noticed. At any other time, the headline describes the
// state, and the last event is shown below it with its time.

// Returns true if a step is a fault that is still in effect and has not led to any failure flag.
function isUnnoticed(step, state) {
  if (!["down", "partition", "cut"].includes(step.is) || state.applied > step.until) return false;
  if (step.is !== "down") return state.cut.size > 0 && running(state).length > 1;
  const isFlagged = (about) =>
    running(state).some((node) => ["suspect", "fail"].includes(state.peer({ node, about }).health));
  return running(state).length > 0 && step.nodes.every((node) => MEMBERS.includes(node) && !isFlagged(node));
}

// Returns the step that the headline describes, or undefined if it describes the state.
function currentStep(state) {
  const step = STEPS[stepAt(state.applied)];
  return step && (step.at === state.time || isUnnoticed(step, state)) ? step : undefined;
}

let allHeadlines = null;

// Returns the time and headline of every step, each worded for the state at that time.
function headlines() {
  const state = allHeadlines ? null : new State();
  return (allHeadlines ??= STEPS.map((step) => {
    state.advance(step.end);
    return { at: step.at, end: step.end, what: caption(step, state)[0] };
  }));
}

// Returns `[headline, explanation]` for the current moment.
function headlineOf(step, state) {
  if (!step) return situation(state);
  const [what, why] = caption(step, state);
  return isUnnoticed(step, state) ? [`${what} No node has noticed yet.`, undetectedDetail(state)] : [what, why];
}

// Leaves unchanged text alone, because screen readers announce every change.
function setText(name, text) {
  if (part(name).textContent !== text) part(name).textContent = text;
}

// Draws the header and returns `[headline, explanation]`.
function drawHeadline(state, step) {
  const [what, why] = headlineOf(step, state);
  setText("what", what);
  setText("why", why);
  setText("divisions", state.service.divisions.join(" "));
  // During playback, announce only the headline so that screen readers can keep up.
  part("why").setAttribute("aria-live", isPlaying() ? "off" : "polite");
  const last = stepAt(state.applied);
  const past = step || last < 0 ? null : headlines()[last];
  setText("earlier", past ? `Earlier, at ${elapsedText(past.at)}: ${past.what}` : "");
  return [what, why];
}
