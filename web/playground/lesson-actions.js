// Finds the actions in a lesson's text, so that each of them can be offered as a button.
// `src/cli/lesson/instructions.rs` translates them for the terminal. There are four kinds:
//
// - A command followed by its target, as in "`get b` at 7003" or "`dbsize` at each node".
// - A fault step, as in "`kill 7000`".
// - A wait, as in "`+5 s`".
// - The words "Start over".

const ACTION_SPAN = /`([^`]+)`(?:\s+at\s+(\d+|each\s+node))?|Start over/g;
const FAULT_STEP = /^(?:(?:kill|start|restart|pause|resume|power-off|cut|partition|hold|delay) |heal$)/;

// Returns the action for a match of `ACTION_SPAN`, or null if the span is only a term.
function actionOfSpan([, span, target]) {
  if (!span) return { mark: lesson.start };
  const code = span.replace(/\s+/g, " ");
  if (target) return { command: code, targets: /^\d/.test(target) ? [target] : nodes() };
  const seconds = Number(/^\+([\d.]+) s$/.exec(code)?.[1]);
  if (seconds) return { seconds };
  return FAULT_STEP.test(code) ? { step: code } : null;
}

// Splits the text of an experiment into its paragraphs. A paragraph's last line may be an action,
// which is shown as a button instead of as text.
const experimentSteps = (text) =>
  text.split(/\n\s*\n/).map((part) => {
    const lines = part.trim().split("\n");
    const [span] = lines.at(-1).matchAll(ACTION_SPAN);
    const action = span?.[0] === lines.at(-1) ? actionOfSpan(span) : null;
    return { text: lines.slice(0, action ? -1 : undefined).join(" "), action };
  });

function actionLabel({ step, command, targets, seconds }) {
  if (seconds) return `Let ${seconds} s pass`;
  return command ? `Send \`${command}\` to ${targets.join(", ")}` : `Run \`${step}\``;
}

// Returns true if an action is the given scenario step.
function isActionFor({ step, command, targets }, other) {
  const wanted = command ? typedStep(command, targets[0]) : step;
  return other === wanted || other.replace(/(\S+) <-> (\S+)/, "$2 <-> $1") === wanted;
}

// Performs an action at the current time. The caller must hold the action queue.
async function performAction({ step, command, targets, seconds, mark }) {
  if (mark) return restoreMark(mark).then(() => true);
  if (seconds) return skipNow(seconds).then(() => true);
  if (step) return actNow(step);
  for (const target of targets) {
    choose(target);
    if (!(await sendNow(typedStep(command, target)))) return false;
  }
  return true;
}

// Renders a paragraph in which every action is a button.
function clickableParagraph(text) {
  const parts = [];
  let done = 0;
  for (const span of text.matchAll(ACTION_SPAN)) {
    const action = actionOfSpan(span);
    if (!action) continue;
    const perform = () => enqueue(() => performAction(action));
    parts.push(...prose(text.slice(done, span.index)), button(span[0], perform, { class: "inline" }));
    done = span.index + span[0].length;
  }
  return element("p", {}, ...parts, ...prose(text.slice(done)));
}
