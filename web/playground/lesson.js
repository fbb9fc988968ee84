// The lesson panel. A lesson shows one stage at a time, and its experiment one action at a time.
//
// The text of a stage is written for one moment of one run, called its mark: a scenario text and a
// time. If the user leaves that moment, the panel withdraws the text and offers a way back.

const LESSON_STAGES = ["Predict", "Observe", "Answer", "Check", "Explore"];
// Longer waits are played faster, so that they take about this many seconds.
const WAIT_SECONDS_MAX = 6;

// The current lesson, or null if none is open. `lesson.progress` is saved with the session.
let lesson = null;

const currentMark = () => ({ text: TEXT.value, at: now });
const currentStep = () => (lesson.progress.stage === "Observe" ? lesson.steps[lesson.progress.step] : null);
const endOfWait = () => lesson.progress.mark.at + currentStep().action.seconds * 1e6;

// Returns true if the picture and the terminal show the same state as they do at the mark.
function isAtMark({ text, at }) {
  const isBetween = (time) => Math.min(at, now) < time && time <= Math.max(at, now);
  const hasChanged = (item) => isBetween(item.at) || isBetween(item.until ?? item.at);
  return text === TEXT.value && !runResult.page.events.some(hasChanged) && !runResult.commands.some(hasChanged);
}

// Returns true if the clock is running through the wait of the current step, or is paused in it.
function isWaiting() {
  const { mark } = lesson.progress;
  return Boolean(currentStep()?.action?.seconds) && mark.text === TEXT.value && (now > mark.at || isPlaying());
}

async function restoreMark({ text, at }) {
  stopTime();
  if (text !== TEXT.value || text !== runText) {
    replaceText(text);
    now = at;
    await run();
  }
  seek(at);
}

// Opens a lesson at its start, or continues it with the progress of a saved session.
async function openLesson(number, progress = null) {
  const { name, title } = LIBRARY.lessons[number - 1];
  const { text, lesson: details, mistakes } = await askEngine({ ask: "open", name });
  if (mistakes) return notice(mistakes[0].message);
  await begin(text);
  // The question refers to the moment one minute before the end of the script.
  seek(runResult.ended - 60_000_000);
  const start = currentMark();
  progress ??= { stage: "Predict", step: 0, mark: start };
  lesson = { ...details, name, title, number, start, progress, steps: experimentSteps(details.do) };
  restrictLesson();
  drawLesson();
}

function closeLesson() {
  lesson = null;
}

const isGoalStage = () => lesson.progress.stage === "Check" && !lesson.check.typed;

// Withdraws the actions that the goal would reject.
function restrictLesson() {
  const allows = (step) => !lesson.check.without.includes(step.split(" ")[0]);
  restrict(isGoalStage() ? { allows, isEditable: true } : null);
}

// Runs a change of the lesson's state in the action queue, and redraws the panel when it is
// complete. Clicks in the meantime are ignored, because they were aimed at the previous state.
async function updateLesson(update) {
  const updated = lesson;
  if (updated.isBusy) return;
  updated.isBusy = true;
  updated.problem = null;
  $("task").setAttribute("aria-busy", true);
  try {
    await enqueue(() => lesson === updated && update(updated.progress));
  } finally {
    updated.isBusy = false;
    $("task").setAttribute("aria-busy", false);
    drawLesson();
  }
}

const lessonButton = (text, update, attributes) => button(text, () => updateLesson(update), attributes);
const PRIMARY = { class: "primary" };

// Performs the action of the current step at its mark, and moves on to the next step.
async function advanceLesson(progress) {
  const { action } = lesson.steps[progress.step];
  await restoreMark(progress.mark);
  if (!(await performAction(action))) return false;
  if (!action.command && !action.seconds && isCompact()) showTerminal(false);
  Object.assign(progress, { step: progress.step + 1, mark: currentMark() });
  return true;
}

// Lets the lesson handle a step that the user entered in another way, such as through a node's
// menu. Returns false if it is not the step that the lesson expects.
function takeLessonStep(step) {
  const action = lesson && currentStep()?.action;
  if (!action || !isActionFor(action, step) || !isAtMark(lesson.progress.mark)) return false;
  updateLesson(advanceLesson);
  return true;
}

async function enterStage(stage) {
  const { progress } = lesson;
  restrict(null);
  notice();
  if (["Predict", "Observe"].includes(stage)) Object.assign(progress, { step: 0, mark: lesson.start });
  else while (lesson.steps[progress.step]?.action && (await advanceLesson(progress)));
  // The later stages describe the end of the experiment, which a failed request may have prevented.
  if (!["Predict", "Observe"].includes(stage) && lesson.steps[progress.step]?.action) stage = "Observe";
  Object.assign(progress, { stage, verdict: null });
  await restoreMark(isGoalStage() ? lesson.start : progress.mark);
  showTerminal(false);
  restrictLesson();
}

const stageButton = (text, stage, attributes) => lessonButton(text, () => enterStage(stage), attributes);
const startOverButton = () => lessonButton("Start over", () => restoreMark(lesson.start));

const choiceButtons = (choices, update) =>
  element(
    "div",
    { class: "choices" },
    ...choices.map((choice) => lessonButton(choice, (progress) => update(progress, choice))),
  );

const verdictParagraph = ({ isRight, text }) =>
  paragraph(text, { class: `verdict ${isRight ? "good" : "bad"}`, role: "status" });

// Returns the engine's verdict on an answer, or null if it could not check it.
async function gradeAnswer(question, answer) {
  const graded = lesson;
  const { mistakes, ...grade } = await ENGINE.ask({ ask: "answer", lesson: graded.name, question, answer });
  if (!mistakes) return grade;
  graded.problem = `Your answer could not be checked: ${mistakes[0].message}. Choose it again to retry.`;
  return null;
}

const problemParagraph = (text) => paragraph(text, { class: "problem", role: "alert" });

function predictView({ isIntroduced }) {
  // A small panel cannot hold the introduction and the question together.
  if (isCompact() && !isIntroduced) {
    const next = lessonButton("Continue", (progress) => (progress.isIntroduced = true), PRIMARY);
    return { body: [paragraph(lesson.begin)], actions: [next] };
  }
  const choices = choiceButtons(lesson.predict.choices, async (progress, answer) => {
    const grade = await gradeAnswer("predict", answer);
    if (!grade) return;
    progress.guess = { answer, isRight: grade.right };
    await enterStage("Observe");
  });
  const question = paragraph(lesson.predict.text, { class: "question" });
  return { body: [...(isCompact() ? [] : [paragraph(lesson.begin)]), question, choices] };
}

function playWait(progress) {
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return advanceLesson(progress);
  if (isCompact() && !hasPendingCommand()) showTerminal(false);
  if (!isWaiting()) seek(progress.mark.at);
  startTime(Math.max(1, currentStep().action.seconds / WAIT_SECONDS_MAX));
}

function experimentView() {
  const { text, action } = currentStep();
  const sentence = (words) => [paragraph(words, { class: "sentence" })];
  if (isWaiting()) {
    const toggle = isPlaying() ? lessonButton("Pause", stopTime, PRIMARY) : lessonButton("Continue", playWait, PRIMARY);
    return { body: sentence(lesson.see), actions: [toggle, lessonButton("Skip ahead", advanceLesson)] };
  }
  if (!action) return { body: sentence(text), actions: [stageButton("Show the answer", "Answer", PRIMARY)] };
  const next = lessonButton(actionLabel(action), action.seconds ? playWait : advanceLesson, PRIMARY);
  return { body: sentence(text), actions: [next] };
}

const statisticsList = ({ runs, sentences }) =>
  element(
    "div",
    { class: "figures" },
    element("ul", {}, ...sentences.map((sentence) => element("li", {}, ...prose(sentence)))),
    paragraph(`Measured over ${runs} runs with different seeds.`, { class: "aside" }),
  );

function answerView({ guess }) {
  const text = guess && `${guess.isRight ? "You were right" : "Not quite. You predicted"}: ${guess.answer}.`;
  return {
    body: [
      guess ? verdictParagraph({ isRight: guess.isRight, text }) : "",
      // A small panel needs its room for the explanation.
      isCompact() && guess ? "" : paragraph(lesson.predict.text, { class: "aside" }),
      paragraph(lesson.answer, { class: "answer" }),
      lesson.statistics ? statisticsList(lesson.statistics) : "",
    ],
    actions: [stageButton("Check your understanding", "Check", PRIMARY)],
  };
}

// The goal is judged at the end of the script, so the picture is played to that moment first.
async function checkGoal() {
  if (!lesson || !isGoalStage()) return;
  const [judged, text] = [lesson, TEXT.value];
  const { reached, why, account, mistakes } = await ENGINE.ask({ ask: "judge", lesson: judged.name, text });
  if (lesson !== judged || !isGoalStage() || text !== TEXT.value) return;
  judged.problem = mistakes && `Your solution could not be checked: ${mistakes[0].message}. Check it again to retry.`;
  if (mistakes) {
    judged.progress.verdict = null;
  } else {
    if (!(await playUntil(runResult.ended))) return;
    const verdict = reached ? "Goal reached." : `Not yet: ${why}`;
    judged.progress.verdict = { isRight: reached, text: verdict, account, mark: currentMark() };
  }
  if (isCompact()) showTerminal(false);
  drawLesson();
}

// Returns the verdict of the check, unless it is about a moment that is no longer displayed.
function currentVerdict() {
  const { verdict } = lesson.progress;
  return verdict?.mark && !isAtMark(verdict.mark) ? null : verdict;
}

function nextLessonButton() {
  const isLast = lesson.number === LIBRARY.lessons.length;
  const href = isLast ? `#challenge=1.${LIBRARY.challenges[0].name}` : `#lesson=${lesson.number + 1}`;
  return button(isLast ? "Try a challenge" : "Next lesson", () => location.assign(href), PRIMARY);
}

function checkView() {
  const { text, typed, choices } = lesson.check;
  const verdict = currentVerdict();
  const body = [typed ? paragraph(text, { class: "question" }) : clickableParagraph(text)];
  // A small panel needs its room for the explanation.
  if (verdict?.why && isCompact()) body.pop();
  if (verdict) body.push(verdictParagraph(verdict));
  if (verdict?.account) body.push(paragraph(verdict.account), replayOffer(verdict.mark.text));
  if (verdict?.why) body.push(paragraph(verdict.why, { class: "answer" }));
  if (verdict?.isRight || verdict?.why) return { body, actions: [nextLessonButton(), stageButton("Explore further", "Explore")] };
  if (!typed) {
    const { without } = lesson.check;
    const rule = without.length ? ` Do not use these steps: ${without.join(", ")}.` : "";
    if (!verdict) body.push(paragraph(`Click a node to act on it or to send it a command.${rule}`, { class: "aside" }));
    return { body, actions: [button("Check my solution", () => queue.then(checkGoal), PRIMARY), startOverButton()] };
  }
  const answer = async (progress, choice) => {
    const grade = await gradeAnswer("check", choice);
    if (!grade) return void (progress.verdict = null);
    const verdict = `${grade.right ? "Correct" : "Not quite. The answer is"}: ${grade.answer}.`;
    progress.verdict = { isRight: grade.right, text: verdict, why: grade.why };
  };
  return { body: [...body, choiceButtons(choices, answer)] };
}

const exploreView = () => ({ body: [clickableParagraph(lesson.try)], actions: [nextLessonButton()] });

const awayView = () => ({
  body: [paragraph("You are exploring on your own. The lesson continues from where you left it.")],
  actions: [lessonButton("Back to the lesson", ({ mark }) => restoreMark(mark), PRIMARY)],
});

const STAGE_VIEWS = {
  Predict: predictView,
  Observe: experimentView,
  Answer: answerView,
  Check: checkView,
  Explore: exploreView,
};

function drawLesson() {
  if (!lesson || lesson.isBusy) return;
  const { progress } = lesson;
  if (isWaiting() && now >= endOfWait()) return void updateLesson(advanceLesson);
  const isAway = !["Check", "Explore"].includes(progress.stage) && !isWaiting() && !isAtMark(progress.mark);
  // This function runs on every frame of playback, so it only touches the DOM after a change.
  const { stage, step, isIntroduced } = progress;
  const waiting = isWaiting() && [isPlaying()];
  const { problem } = lesson;
  const key = JSON.stringify([stage, step, isIntroduced, isAway, waiting, currentVerdict()?.text, problem, isCompact()]);
  if (key === lesson.drawn) return;
  lesson.drawn = key;
  const done = stage === "Observe" ? (step + 1) / lesson.steps.length : 1;
  const current = { "aria-current": "step", style: `--done: ${done * 100}%` };
  drawTask({
    kicker: `Lesson ${lesson.number} of ${LIBRARY.lessons.length}`,
    title: lesson.title,
    stages: LESSON_STAGES.map((name) => stageButton(name, name, name === stage ? current : {})),
    ...(isAway ? awayView() : STAGE_VIEWS[stage](progress)),
  });
  if (problem) $("task-body").prepend(problemParagraph(problem));
}
addEventListener("moment", drawLesson);
addEventListener("resize", drawLesson);
