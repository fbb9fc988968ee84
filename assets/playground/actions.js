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

// Returns the entries of a node's menu.
function actionsFor(node) {
  const { name, up, how, cut, others } = node;
  const actions = Object.entries(up ? ACTIONS : (ACTIONS_WHEN_DOWN[how] ?? ACTIONS_WHEN_DOWN.otherwise));
  return [
    ...actions.map(([text, step]) => ({ text, title: step(node), act: () => act(step(node)) })),
    // An alternative to dragging, for touch and keyboard users.
    { text: "Cut link to…", title: `Block traffic in both directions between ${name} and another node`, choices: others, act: (other) => toggleLink(name, other, false) },
    ...(cut.length ? [{ text: "Heal network", title: "heal", act: () => act("heal") }] : []),
    { text: "Terminal", title: `Send commands to ${name}`, act: () => $("command").focus() },
  ];
}

// Cuts or heals the link between two nodes.
const toggleLink = (node, other, isCut) => act(`${isCut ? "heal" : "cut"} ${node} <-> ${other}`);

const nodes = () => runResult.page.nodes.map(({ name }) => name);

// Asks the engine to edit the scenario, then runs the result. Returns true on success.
async function change(request) {
  const { text, mistakes } = await ENGINE.ask(request);
  if (mistakes) {
    const [{ message, label, hint }] = mistakes;
    notice(`Cannot apply this change: ${message}`, label ? ` (${label})` : "", hint ? `. Hint: ${hint}` : "");
    return false;
  }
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
const act = (step) => enqueue(() => actNow(step));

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
const choose = (name) => ($("port").value = name);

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
$("actions").addEventListener("submit", async (event) => {
  event.preventDefault();
  const step = $("step").value.trim();
  const [, count, unit] = /^wait (\d+(?:\.\d+)?)(ms|s|m)$/.exec(step) ?? [];
  const isDone = count ? skip(count * { ms: 0.001, s: 1, m: 60 }[unit]).then(() => true) : step && act(step);
  if (await isDone) $("step").value = "";
});
