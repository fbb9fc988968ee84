// User actions. Each action is added to the scenario as a step at the current time.

const PORT = /\d+$/;

// The menu actions for a running node. Each one generates a scenario step.
const ACTIONS = {
  "Kill": ({ name }) => `kill ${name}`,
  "Restart": ({ name }) => `restart ${name}`,
  "Pause": ({ name }) => `pause ${name}`,
  "Cut off": ({ name }) => `partition ${name} | rest`,
  "Slow down": ({ name, others }) => `delay ${name} -> ${others.join(" ")} 200ms`,
};
// The opposite of Slow down, which replaces it.
const SPEED_UP = ["Speed up", ({ name, slowedTo }) => `delay ${name} -> ${slowedTo.join(" ")} 0ms`];
// The menu actions for a node that is paused or down.
const ACTIONS_WHEN_DOWN = {
  "paused": { "Resume": ({ name }) => `resume ${name}`, "Kill": ACTIONS.Kill },
  "otherwise": { "Start": ({ name }) => `start ${name}` },
};

// The limits that a challenge or a lesson's goal puts on the user, or null if there are none. All
// fields are optional:
//
// - `allows(step)` filters the actions that are offered, and `actions(node)` replaces a menu.
// - `vet(step, text)` may return the reason why a step must not be added.
// - `commands(name)` replaces the command menu, and `terminal: false` hides the terminal.
// - `end` is the time at which the clock stops.
// - `isEditable` keeps the settings and the editor enabled.
let restrictions = null;

function restrict(limits) {
  restrictions = limits;
  if (!runResult) return;
  drawSettings();
  drawActions();
}

const isLocked = () => restrictions !== null && !restrictions.isEditable;
const isAllowed = (step) => restrictions?.allows?.(step) ?? true;

// Healing is only offered while a path is cut, because it is an error otherwise.
const canHeal = () => isAllowed("heal") && Boolean(viewer?.hasCuts());
const drawHeal = () => $("heal").toggleAttribute("hidden", !canHeal());
addEventListener("moment", drawHeal);

// Shows or enables the controls that apply to the current scenario and restrictions.
function drawActions() {
  drawHeal();
  $("terminal").hidden = restrictions?.terminal === false;
  $("open").disabled = $("free-step").hidden = isLocked();
  TEXT.readOnly = isLocked() || !session;
  drawUndo();
  drawCommands();
}

// Returns the entries of a node's menu.
function actionsFor(node) {
  const { name, up, how, others } = node;
  const actions = Object.entries(up ? ACTIONS : (ACTIONS_WHEN_DOWN[how] ?? ACTIONS_WHEN_DOWN.otherwise));
  if (node.slowedTo.length) actions.splice(up ? -1 : actions.length, 1, SPEED_UP);
  const steps = actions.map(([text, step]) => [text, step(node)]).filter(([, step]) => isAllowed(step));
  if (canHeal()) steps.push(["Heal network", "heal"]);
  const entries = steps.map(([text, step]) => ({ text, title: step, act: () => act(step) }));
  // An alternative to dragging, for touch and keyboard users.
  const choices = others.filter((other) => isAllowed(linkStep(name, other, false)));
  const title = `Block traffic in both directions between ${name} and another node`;
  if (choices.length) entries.push({ text: "Cut link to…", title, choices, act: (other) => toggleLink(name, other) });
  if (!$("terminal").hidden) {
    entries.push({ text: "Send a command", title: `Send a command to ${name}`, act: () => offerCommands(name) });
  }
  if (!isFreePlay()) return entries;

  const offered = operations.operationsFor(node, clusterState());
  const open = (choice) => openOperation(...offered.get(choice));
  if (offered.size) entries.push({ text: "Cluster…", title: "Change the cluster with redis-cli", choices: [...offered.keys()], act: open });
  return entries;
}

// The exports of operations.js, and its dialog. They are loaded with the library.
let operations = null;
let operationDialog = null;

// Returns the nodes in cluster mode at the current time.
function clusterState() {
  const addresses = new Map(runResult.page.nodes.map(({ name, address }) => [name, address]));
  const nodes = viewer.nodeStates().map((node) => ({ ...node, address: addresses.get(node.name) }));
  return { nodes, cliOptions: runResult.cli_options };
}

const openOperation = (operation, values) => operationDialog.open(operation, clusterState(), values);

// Returns the buttons of the operations. `drawOperations` shows those that apply.
function operationButtons() {
  const { CREATE, ADD, MOVE, REMOVE } = operations;
  return [CREATE, ADD, MOVE, REMOVE].map((operation) => {
    const kind = operation === CREATE ? "operation create primary" : "operation";
    return button(operation.title, () => openOperation(operation), { class: kind });
  });
}

function drawOperations() {
  const buttons = $("task-actions").querySelectorAll(".operation");
  const exists = buttons.length > 0 && operations.hasCluster(clusterState());
  for (const one of buttons) one.hidden = one.matches(".create") === exists;
}
addEventListener("moment", drawOperations);

const linkStep = (node, other, isCut) => `${isCut ? "heal" : "cut"} ${node} <-> ${other}`;

// Cuts or heals the link between two nodes.
function toggleLink(node, other, isCut = false) {
  const step = linkStep(node, other, isCut);
  return isAllowed(step) ? act(step) : notice(element("code", {}, step), " is not allowed here.");
}

const nodes = () => runResult.page.nodes.map(({ name }) => name);

const errorText = ({ message, label, hint }) => `${message}${label ? ` (${label})` : ""}${hint ? `. Hint: ${hint}` : ""}`;

function refuseChange(mistakes) {
  RequestFailure.check(mistakes);
  notice(...prose(`Cannot apply this change: ${errorText(mistakes[0])}`));
  return false;
}

// Asks the engine to edit the scenario, and runs the result. The scenario only changes if that run
// is valid, and `findError` returns no error for it. Returns true on success.
async function change(request, findError = () => null, action = currentAction) {
  if (!session) return refuseChange([{ message: "the scenario has not been loaded yet" }]);
  const [edited, original] = [session, TEXT.value];
  const { text, mistakes } = await askEngine({ ...request, text: original });
  if (mistakes) return refuseChange(mistakes);
  const objection = request.step && (await restrictions?.vet?.(request.step, text));
  if (objection) {
    notice(...prose(objection));
    return false;
  }

  const reply = await askEngine({ ask: "run", name: "scenario", text });
  if (session !== edited) return refuseChange([{ message: "another scenario has been opened" }]);
  // The user has typed in the meantime.
  if (TEXT.value !== original) return change(request, findError, action);
  const error = reply.mistakes?.[0] ?? findError(reply, text);
  if (error) return refuseChange([error]);

  notice();
  replaceText(text, action);
  return showRun(text, reply);
}

// Actions and time jumps are queued because the engine may still be busy when the next button is
// pressed.
let queue = Promise.resolve();
// Identifies the running action, or is null if there is none.
let currentAction = null;

// Queues `perform`, and returns its result. If a request fails, the result is false, and the user
// can retry. Calls with the same `action` are undone together.
function enqueue(perform, action = {}) {
  const done = queue.then(async () => {
    const start = { text: TEXT.value, at: now };
    currentAction = action;
    messageFeed?.hold();
    try {
      return await perform();
    } catch (error) {
      if (!(error instanceof RequestFailure)) throw error;
      const repeat = async () => {
        // The part of the action that has succeeded must not happen twice.
        if (session?.wasLastEditedBy(action)) await restoreMark(start);
        await perform();
        drawMoment();
      };
      failures.show("action", error, () => enqueue(repeat, action));
      return false;
    } finally {
      currentAction = null;
      messageFeed?.release();
    }
  });
  queue = done.catch(() => {});
  return done;
}

// Returns the reason why a step that is due at `due` has no effect in the run `reply`, or null.
function findStepError({ ending, ended, failure }, due, text, step) {
  const culprit = failure ? text.slice(failure.from, failure.to).replace(/^(["'])(.*)\1$/, "$2") : "";
  const isOtherAction = culprit.startsWith("after ") && !culprit.endsWith(` ${step}`);
  // An assertion cannot be delayed, so this is a fault that has had no effect.
  if (ending === "unexpected" && runResult.ending !== ending && isOtherAction) return { ...failure, ineffective: culprit };

  const isNewlyImpossible = ending === "impossible" && (runResult.ending !== "impossible" || ended < runResult.ended);
  if (isNewlyImpossible && ended > due) {
    const message = `it would make the later step \`${culprit}\` impossible`;
    return { message, label: failure.label, isDiscardable: culprit.startsWith("after ") };
  }
  if (isNewlyImpossible && step.startsWith("redis-server")) return { message: failure.label };
  if (isNewlyImpossible) return { message: failure.message, label: failure.label };
  if (ending === "done" || ended > Math.min(due, runResult.ended)) return null;
  return { message: endOfRunText(failure), hint: "go back to an earlier moment, or edit the scenario under Tools" };
}

const endOfRunText = (failure) => `the run ends here${failure ? ` (${failure.message})` : ""}`;

// Adds a step at the current time. The step is refused if it is invalid, such as killing a dead
// node.
async function act(step) {
  interruptFastForward();
  return takeLessonStep(step) || enqueue(() => actNow(step));
}

// Removes the user's later steps, and adds one at the current time.
const actInstead = (step) =>
  enqueue(async () => (await change({ ask: "discard", at: Math.max(0, now - runResult.began) })) && actNow(step));

async function actNow(step) {
  const wasPlaying = isPlaying();
  stopTime();
  // The step's time refers to the displayed run, which lags behind the editor after a failed request.
  if (TEXT.value !== runText && TEXT.value !== invalidText) await run();
  const lasts = Math.max(0, runResult.ended - runResult.began);
  const at = Math.max(0, now - runResult.began);
  const due = runResult.began + Math.max(1, Math.ceil(at / 1000)) * 1000;
  let error = null;
  const isDone = await change({ ask: "act", at, step, lasts }, (reply, text) => (error = findStepError(reply, due, text, step)));
  if (error?.ineffective) return withdrawFault(error.ineffective, step, wasPlaying);
  if (isDone) seek(due);
  if (error?.isDiscardable) $("notice").firstElementChild.append(" ", button("Discard the later steps", () => actInstead(step)));
  if (wasPlaying) startTime();
  return isDone;
}

// Removes a fault that `step` would end before it has had any effect, because the engine rejects such a script.
async function withdrawFault(fault, step, wasPlaying) {
  const isRemoved = await change({ ask: "remove", step: fault });
  // The step is still needed if it also ends another fault, and is redundant otherwise.
  if (isRemoved && !(await actNow(step))) notice();
  if (wasPlaying) startTime();
  return isRemoved;
}

// Selects the node that the terminal sends commands to.
function choose(name) {
  $("port").value = name;
  drawCommands();
}

function drawNodeSelect() {
  const { value } = $("port");
  $("port").replaceChildren(...nodes().map((name) => element("option", {}, name)));
  if (nodes().includes(value)) $("port").value = value;
}

$("heal").addEventListener("click", () => act("heal"));
$("steps").append(
  ...["kill zone m1", "power-off zone east", "partition zone east | zone west", "cut 7000 -> 7001", "delay 7000 -> 7001 50ms"].map(
    (value) => element("option", { value }),
  ),
);
$("free-step").addEventListener("submit", async (event) => {
  event.preventDefault();
  const step = $("step").value.trim();
  const addAsStep = () => takeLessonStep(step) || actNow(step);
  if (step && (await enqueue(() => executeLine(step, addAsStep)))) $("step").value = "";
});
