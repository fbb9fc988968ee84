// The terminal. Each command is added to the scenario as a step, and its output is read from the
// result of the run.

// Each command advances the clock by one second, so that repeating a command shows how the cluster
// changes over time.
const SECONDS = 1;
// On a slow network, the clock also waits for a reply that takes up to this many times the latency.
// One command needs four trips, and `redis-cli --cluster check` needs several for each node.
const REPLY_TRIPS_MAX = 100;
// The command history for the arrow keys, and the current position in it.
const COMMAND_HISTORY = [];
let historyIndex = 0;

// The commands in the menu, which lets a lesson be completed without a keyboard.
const COMMON_COMMANDS = [
  "cluster nodes",
  "cluster info",
  "info replication",
  "get b",
  "set b new",
  "dbsize",
  "cluster failover",
];

// Hides text without removing it, so that copying still yields the full output.
const elided = (text, kind = "") => element("span", { class: `elided ${kind}` }, text);

// The parts of a line of CLUSTER NODES that are shortened or highlighted. At full length, the line
// would wrap three times and bury its flags.
const OUTPUT_STYLES = [
  [/\b[0-9a-f]{40}\b/, (id) => element("span", { title: id }, id.slice(0, 4), elided(id.slice(4)))],
  [/(?<= )\d{13}(?= )/, (timestamp) => elided(timestamp)],
  [/\b127\.0\.0\.1(?=:\d+@)|(?<=:\d+)@\d+/, (hostOrBusPort) => elided(hostOrBusPort, "silently")],
  [/(?<=,)fail\?(?=[ ,])/, (flag) => element("span", { class: "flag pfail" }, flag)],
  [/(?<=,)fail(?=[ ,])/, (flag) => element("span", { class: "flag fail" }, flag)],
];
const OUTPUT_PARTS = new RegExp(OUTPUT_STYLES.map(([{ source }]) => `(${source})`).join("|"));

const NODE_LINE = /^[0-9a-f]{40} \S*:\d+@/;

function printedLine(line) {
  if (!NODE_LINE.test(line)) return element("div", line.startsWith("(error)") ? { class: "error" } : {}, `${line}\n`);
  // `split` yields plain text, followed by one group for each style, and so on.
  const parts = line.split(OUTPUT_PARTS).map((part, index) => {
    const style = OUTPUT_STYLES[(index % (OUTPUT_STYLES.length + 1)) - 1];
    return part && style ? style[1](part) : (part ?? "");
  });
  return element("div", {}, ...parts, "\n");
}

const isFinished = ({ until }) => until !== null && until <= now;
const sentCommands = () => runResult.commands.filter(({ at }) => at <= now);
const hasPendingCommand = () => !sentCommands().every(isFinished);

// Returns the name and condition of the node that a command was sent to, if it is not running now.
function stoppedReceiver(command) {
  const request = runResult.page.requests.find(({ at }) => at === command.at);
  return request ? viewer.stoppedNode(request.node) : null;
}

function outputOf(command) {
  if (isFinished(command)) return command.printed.trimEnd();
  const stopped = stoppedReceiver(command);
  if (stopped) return `(no reply yet: ${stopped.name} is ${stopped.label})`;
  return isPlaying() ? "(no reply yet)" : "(no reply yet: the clock is stopped)";
}

// Opens or closes the output. It is never shown while it is empty.
function showTerminal(isOpen) {
  $("terminal").classList.toggle("open", isOpen);
  $("toggle-output").setAttribute("aria-expanded", isOpen);
  showCommands(false);
  scrollTerminal();
}

// Scrolls to the last command. Long output is shown from its start, or down to a failure flag.
function scrollTerminal() {
  const last = $("printed").lastElementChild;
  if (!last) return;
  const line = last.querySelector(".flag")?.parentElement;
  const flagAtBottom = line ? line.offsetTop + line.offsetHeight + 4 - $("printed").clientHeight : 0;
  $("printed").scrollTop = Math.max(last.offsetTop - 4, flagAtBottom);
}
new ResizeObserver(scrollTerminal).observe($("printed"));

// A cache key for the displayed output, used to skip redundant redraws.
let printedKey = "";

function drawTerminal() {
  const sent = sentCommands();
  const key = JSON.stringify(sent.map((command) => [command.line, outputOf(command)]));
  if (key === printedKey) return;
  printedKey = key;
  const entries = sent.map((command) => {
    const lines = outputOf(command).split("\n").map(printedLine);
    return element("div", {}, element("b", {}, `$ ${command.line}`), element("pre", {}, ...lines));
  });
  $("printed").replaceChildren(...entries);
  $("toggle-output").hidden = !entries.length;
  scrollTerminal();
}

function drawCommands() {
  const commands = restrictions?.commands?.($("port").value) ?? COMMON_COMMANDS;
  $("command-list").replaceChildren(...commands.map((command) => button(command, () => submitCommand(command))));
}

function showCommands(isOpen) {
  $("commands").hidden = !isOpen;
  $("toggle-commands").setAttribute("aria-expanded", isOpen);
}

// Opens the command menu for a node. The text field is not focused, because that would bring up the
// on-screen keyboard.
function offerCommands(name) {
  showTool(null);
  choose(name);
  showCommands(true);
  $("command-list").firstElementChild?.focus();
}

// One command of a line. It extends to the next semicolon that is neither quoted nor escaped.
const ONE_COMMAND = /(?:"(?:\\.|[^"\\])*"|'[^']*'|\\.|[^;])+/g;

// Converts terminal input to a scenario step. A redis-cli command with `-p` or `--cluster` is used
// as is, and anything else is sent to the selected node. Commands separated by `;` share one
// connection.
function typedStep(text, node, isFollowing = false) {
  if (/^redis-cli .*(-p |--cluster )/.test(text)) return text;
  text = text.replace(/^redis-cli +/, "");
  const address = node.includes(":") ? `-h ${node.replace(/:\d+$/, "")} ` : "";
  const program = `redis-cli ${isFollowing ? "-c " : ""}${address}-p ${PORT.exec(node)[0]}`;
  const commands = (text.match(ONE_COMMAND) ?? [text]).map((command) => command.trim());
  if (commands.length === 1) return `${program} ${commands[0]}`;
  return [program, ...commands.map((command) => `> ${command}`)].join("\n");
}

// Advances the clock to the replies that only the network delays, among the commands since a time.
function awaitReplies(sentAt) {
  const deadline = sentAt + REPLY_TRIPS_MAX * runResult.settings.latency;
  for (const command of runResult.commands) {
    const isPending = sentAt <= command.at && command.at <= now && !isFinished(command);
    if (isPending && (command.until ?? Infinity) <= deadline && !stoppedReceiver(command)) seek(command.until);
  }
}

// Adds a command step and lets its time pass. The caller must hold the action queue.
async function sendNow(step) {
  if (!(await actNow(step))) return false;
  showTerminal(true);
  if (isPlaying()) return true;

  const sentAt = now;
  await skipNow(SECONDS);
  awaitReplies(sentAt);
  return true;
}

// Executes a line that the engine recognises as a step, and calls `sendCommand` for any other line.
// The caller must hold the action queue.
async function executeLine(line, sendCommand) {
  const input = await ENGINE.ask({ ask: "interpret", text: TEXT.value, line });
  if (input.mistakes) return refuseChange(input.mistakes);
  if (input.is === "command") return sendCommand();
  if (input.is === "step") return takeLessonStep(line) || (input.has_output ? sendNow(line) : actNow(line));

  notice();
  await skipNow(input.duration_us / 1e6);
  return true;
}

// Executes a step, or sends a command to the selected node. Returns true on success.
async function submitCommand(text) {
  const step = typedStep(text, $("port").value, $("follow").checked);
  if ($("commands").contains(document.activeElement)) $("toggle-commands").focus();
  if (COMMAND_HISTORY.at(-1) !== text) COMMAND_HISTORY.push(text);
  historyIndex = COMMAND_HISTORY.length;
  return enqueue(() => executeLine(text, () => takeLessonStep(step) || sendNow(step)));
}

$("prompt").addEventListener("submit", async (event) => {
  event.preventDefault();
  const text = $("command").value.trim();
  if (!text) return skip(SECONDS);
  if ((await submitCommand(text)) && $("command").value.trim() === text) $("command").value = "";
});
$("port").addEventListener("change", drawCommands);
$("toggle-output").addEventListener("click", () => showTerminal(!$("terminal").classList.contains("open")));
$("toggle-commands").addEventListener("click", () => showCommands($("commands").hidden));
// The up and down arrows move through the command history.
$("command").addEventListener("keydown", (event) => {
  const direction = { ArrowUp: -1, ArrowDown: 1 }[event.key];
  if (!direction || !COMMAND_HISTORY.length) return;
  event.preventDefault();
  historyIndex = Math.max(0, Math.min(COMMAND_HISTORY.length, historyIndex + direction));
  $("command").value = COMMAND_HISTORY[historyIndex] ?? "";
});
