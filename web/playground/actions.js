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
  TEXT.readOnly = $("open").disabled = $("free-step").hidden = isLocked();
  drawUndo();
  drawCommands();
}

// Returns the entries of a node's menu.
function actionsFor(node) {
  const { name, up, how, others } = node;
  const actions = Object.entries(up ? ACTIONS : (ACTIONS_WHEN_DOWN[how] ?? ACTIONS_WHEN_DOWN.otherwise));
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
  return entries;
}

const linkStep = (node, other, isCut) => `${isCut ? "heal" : "cut"} ${node} <-> ${other}`;

// Cuts or heals the link between two nodes.
function toggleLink(node, other, isCut = false) {
  const step = linkStep(node, other, isCut);
  return isAllowed(step) ? act(step) : notice(element("code", {}, step), " is not allowed here.");
}

const nodes = () => runResult.page.nodes.map(({ name }) => name);

function refuseChange([{ message, label, hint }]) {
  notice(`Cannot apply this change: ${message}`, label ? ` (${label})` : "", hint ? `. Hint: ${hint}` : "");
  return false;
}

// Asks the engine to edit the scenario, then runs the result. Returns true on success.
async function change(request) {
  const { text, mistakes } = await ENGINE.ask(request);
  const objection = !mistakes && request.step && (await restrictions?.vet?.(request.step, text));
  if (objection) {
    notice(...prose(objection));
    return false;
  }
  if (mistakes) return refuseChange(mistakes);
  notice();
  replaceText(text);
  return run();
}

// Actions and time jumps are queued because the engine may still be busy when the next button is
// pressed.
let queue = Promise.resolve();
function enqueue(action) {
  const done = queue.then(action);
  queue = done.catch(() => {});
  return done;
}

// Adds a step at the current time. The step is rolled back if it is invalid, such as killing a dead
// node.
const act = async (step) => takeLessonStep(step) || enqueue(() => actNow(step));

async function actNow(step) {
  const wasPlaying = isPlaying();
  const wasPossible = runResult.ending !== "impossible";
  stopTime();
  const lasts = Math.max(0, runResult.ended - runResult.began);
  const at = Math.max(0, now - runResult.began);
  let isDone = await change({ ask: "act", text: TEXT.value, at, step, lasts });
  if (isDone && wasPossible && runResult.ending === "impossible") {
    const { message, label } = runResult.failure;
    await undo();
    notice(`Cannot apply this change: ${message} (${label})`);
    isDone = false;
  }
  if (isDone) seek(runResult.began + Math.max(1, Math.ceil(at / 1000)) * 1000);
  if (wasPlaying) startTime();
  return isDone;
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
