// The terminal. Each command is added to the scenario as a step, and its output is read from the
// result of the run.

// Each command advances the clock by one second, so that repeating a command shows how the cluster
// changes over time.
const SECONDS = 1;
// On a slow network, the clock also waits for a reply that takes up to this many times the latency.
// One command needs four trips, and `redis-cli --cluster check` needs several for each node.
const REPLY_TRIPS_MAX = 100;
// While the clock runs, a `--cluster` command that takes longer than this many seconds is played quickly.
const WATCHED_SECONDS_MAX = 5;
// A running clock is held at captions, so it skips to a reply or a prompt that is due within this many microseconds.
const INSTANT_REPLY_MAX = 100_000;
// A reshard prints two lines for each slot, so only this many are drawn at each end of an output.
const EDGE_LINES = 100;
// The exports of terminal-state.js, which is loaded with the library.
let terminalState = null;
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
const NODE_ID = /\b[0-9a-f]{40}\b/;
const shortId = (id) => element("span", { "title": id, "data-id": id }, id.slice(0, 4), elided(id.slice(4)));
const OUTPUT_STYLES = [
  [NODE_ID, shortId],
  [/(?<= )\d{13}(?= )/, (timestamp) => elided(timestamp)],
  [/\b127\.0\.0\.1(?=:\d+@)|(?<=:\d+)@\d+/, (hostOrBusPort) => elided(hostOrBusPort, "silently")],
  [/(?<=,)fail\?(?=[ ,])/, (flag) => element("span", { class: "flag pfail" }, flag)],
  [/(?<=,)fail(?=[ ,])/, (flag) => element("span", { class: "flag fail" }, flag)],
];
const OUTPUT_PARTS = new RegExp(OUTPUT_STYLES.map(([{ source }]) => `(${source})`).join("|"));

const NODE_LINE = /^[0-9a-f]{40} \S*:\d+@/;

const withShortIds = (line) =>
  line.split(new RegExp(`(${NODE_ID.source})`)).map((part, index) => (index % 2 ? shortId(part) : part));

function printedLine(line) {
  const isError = /^(\(error\)|\[ERR\])/.test(line);
  if (!NODE_LINE.test(line)) return element("div", isError ? { class: "error" } : {}, ...withShortIds(line), "\n");
  // `split` yields plain text, followed by one group for each style, and so on.
  const parts = line.split(OUTPUT_PARTS).map((part, index) => {
    const style = OUTPUT_STYLES[(index % (OUTPUT_STYLES.length + 1)) - 1];
    return part && style ? style[1](part) : (part ?? "");
  });
  return element("div", {}, ...parts, "\n");
}

const terminalEntries = () => terminalState.entriesAt(runResult.commands, now);
const hasPendingCommand = () => terminalEntries().some(({ isPending }) => isPending);
// Returns the redis-cli that has the terminal's input, or null.
const openCli = () => terminalState.readerAt(runResult.commands, now);
// Returns the prompt at which it waits, or null.
const openPrompt = () => openCli() && terminalState.promptAt(openCli(), now);
// A lesson or a challenge compares each command with its own steps, so it has no open redis-cli.
const isFreePlay = () => restrictions === null && !lesson;

// Returns the name and condition of the node that an entry was sent to, if it is not running now.
function stoppedReceiver(entry) {
  const request = runResult.page.requests.find(({ at }) => at === entry.at);
  return request ? viewer.stoppedNode(request.node) : null;
}

// Returns the reason why an entry has no further output yet, or "".
function waitingRemark(entry) {
  if (!entry.isPending) return "";
  const stopped = stoppedReceiver(entry);
  if (stopped) return `(no reply yet: ${stopped.name} is ${stopped.label})`;
  if (entry.command.is_cluster_manager) return isPlaying() ? "" : "(not finished: the clock is stopped)";
  return isPlaying() ? "(no reply yet)" : "(no reply yet: the clock is stopped)";
}

const remarkLine = (text) => element("div", { class: "remark" }, `${text}\n`);

function drawnEntry({ command, typed, output }, remark) {
  const texts = output ? output.trimEnd().split("\n") : [];
  const omitted = texts.length > 2 * EDGE_LINES + 1 ? texts.splice(EDGE_LINES, texts.length - 2 * EDGE_LINES) : [];
  const lines = texts.map(printedLine);
  if (omitted.length) lines.splice(EDGE_LINES, 0, remarkLine(`… ${omitted.length} lines omitted`));
  if (remark) lines.push(remarkLine(remark));
  const attributes = command.is_cluster_manager ? { class: "report" } : {};
  return element("div", attributes, element("b", {}, ...withShortIds(typed)), element("pre", {}, ...lines));
}

// Opens or closes the output. It is never shown while it is empty.
function showTerminal(isOpen) {
  $("terminal").classList.toggle("open", isOpen);
  $("toggle-output").setAttribute("aria-expanded", isOpen);
  showCommands(false);
  scrollTerminal();
}

// Scrolls to the last command. Long output is shown from its start, or down to a failure flag. That of `--cluster`
// is shown to its end, which has the result.
function scrollTerminal() {
  const last = $("printed").lastElementChild;
  if (!last) return;
  const line = last.matches(".report") ? last : last.querySelector(".flag")?.parentElement;
  const flagAtBottom = line ? line.offsetTop + line.offsetHeight + 4 - $("printed").clientHeight : 0;
  $("printed").scrollTop = Math.max(last.offsetTop - 4, flagAtBottom);
}
new ResizeObserver(scrollTerminal).observe($("printed"));

// The displayed entries, which are kept for as long as they do not change.
let drawnEntries = [];

function drawTerminal() {
  drawPrompt();
  const previous = drawnEntries;
  drawnEntries = terminalEntries().map((entry, index) => {
    const { typed, output } = entry;
    const [known, remark] = [previous[index], waitingRemark(entry)];
    const isSame = known?.typed === typed && known.remark === remark && known.output === output;
    return isSame ? known : { typed, output, remark, root: drawnEntry(entry, remark) };
  });
  if (drawnEntries.length === previous.length && drawnEntries.every((entry, index) => entry === previous[index])) return;

  $("printed").replaceChildren(...drawnEntries.map(({ root }) => root));
  $("toggle-output").hidden = !drawnEntries.length;
  scrollTerminal();
}

// Shows the prompt of the open redis-cli in place of the node that commands are sent to.
function drawPrompt() {
  const prompt = openPrompt() ?? "";
  $("interrupt").hidden = !openCli();
  if ($("question").textContent === prompt) return;

  $("question").textContent = prompt;
  $("question").hidden = !prompt;
  $("port").hidden = Boolean(prompt);
  $("command").placeholder = asksForId() ? "Click a node, or type its ID" : prompt ? "Input for redis-cli" : "Command or step";
  drawCommands();
}

const asksForId = () => /node ID\? $|^Source node #/.test(openPrompt() ?? "");

// Returns the menu for the prompt of a `--cluster` command as [label, answer] pairs, or null without such a prompt.
function offeredAnswers() {
  const prompt = openPrompt();
  if (!prompt || !openCli().is_cluster_manager) return null;
  if (prompt.startsWith("How many slots")) return ["10", "1000", "4096"].map((count) => [count, count]);
  if (!asksForId()) return ["yes", "no"].map((word) => [word, word]);

  const masters = viewer.nodeStates().filter(({ master, membership }) => master === null && membership !== "outside");
  const words = prompt.startsWith("Source node") ? ["all", "done"] : [];
  return [...masters.map(({ name, id }) => [`ID of ${name}`, id]), ...words.map((word) => [word, word])];
}

function drawCommands() {
  const commands = restrictions?.commands?.($("port").value) ?? COMMON_COMMANDS;
  const entries = offeredAnswers() ?? commands.map((command) => [command, command]);
  $("command-list").replaceChildren(...entries.map(([label, line]) => button(label, () => submitCommand(line))));
}

// Types a node's ID at the caret of the input field.
function insertId(id) {
  const field = $("command");
  // An answer consists of one ID, so a second click corrects the first.
  if (asksForId()) field.value = "";
  field.setRangeText(id, field.selectionStart, field.selectionEnd, "end");
  field.focus();
}

// Inserts the ID of a clicked node if the terminal is waiting for one. Returns true if it did.
function offerId(name) {
  const isExpected = asksForId() || /(del-node \S+|--cluster-(from|to|master-id)|\b(forget|replicate|replicas)) $/i.test($("command").value);
  const { id } = viewer.nodeStates().find((node) => node.name === name);
  if (isExpected && id) insertId(id);
  return isExpected && Boolean(id);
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
  // The menu's commands would otherwise go to the open session's node.
  if (openCli() && !openCli().is_cluster_manager) interruptCli().then(() => showCommands(true));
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
  text = text.replace(/^(redis|valkey)-cli( +|$)/, "");
  const address = node.includes(":") ? `-h ${node.replace(/:\d+$/, "")} ` : "";
  const program = `redis-cli ${isFollowing ? "-c " : ""}${address}-p ${PORT.exec(node)[0]}`;
  const commands = (text.match(ONE_COMMAND) ?? [text]).map((command) => command.trim());
  if (commands.length === 1) return `${program} ${commands[0]}`.trimEnd();
  return [program, ...commands.map((command) => `> ${command}`)].join("\n");
}

// Advances the clock to the replies that only the network delays, among the commands since a time.
function awaitReplies(sentAt) {
  const deadline = sentAt + REPLY_TRIPS_MAX * runResult.settings.latency;
  for (const entry of terminalEntries()) {
    const end = entry.isPending && entry.at >= sentAt ? terminalState.nextPause(entry.command, now) : null;
    if (end !== null && end > now && end <= deadline && !stoppedReceiver(entry)) seek(end);
  }
}

// Lets the time of a command pass. A running clock goes on, unless the command is long or `mustFinish` is true.
async function awaitCommand(mustFinish) {
  const [sentAt, wasPlaying] = [now, isPlaying()];
  const pending = terminalEntries().findLast(({ at, isPending }) => at === sentAt && isPending)?.command;
  const end = (pending && terminalState.nextPause(pending, now)) ?? now;
  const operationTime = pending?.is_interactive && pending.is_cluster_manager ? end - now : 0;
  stopTime();

  if (wasPlaying && !mustFinish && operationTime <= WATCHED_SECONDS_MAX * 1e6) {
    if (end - now <= INSTANT_REPLY_MAX) seek(end);
  } else {
    const isInterrupted = operationTime > SECONDS * 1e6 && !(await playUntil(end));
    if (isInterrupted) return;
    await skipNow(SECONDS);
    awaitReplies(sentAt);
  }
  if (wasPlaying) startTime();
}

// Adds a command step and lets its time pass. The caller must hold the action queue.
async function sendNow(step, mustFinish = false) {
  if (!(await actNow(step))) return false;
  showTerminal(true);
  await awaitCommand(mustFinish);
  return true;
}

// Runs the commands of an operation, each once the one before it has succeeded.
const runCommands = (lines) =>
  enqueue(async () => {
    for (const [index, line] of lines.entries()) {
      const isLast = index === lines.length - 1;
      if (!(await sendNow(line.startsWith("redis-cli") ? `interactive: ${line}` : line, !isLast)) || isLast) return;

      const command = runResult.commands.findLast(({ at }) => at <= now);
      if (command.has_failed || !terminalState.hasExited(command, now)) {
        const reason = command.has_failed ? "has failed" : "has not finished";
        return notice(...prose(`The first command ${reason}, so \`${lines[index + 1]}\` was not run.`));
      }
    }
  });

function interruptCli() {
  interruptFastForward();
  return enqueue(() => openCli() && sendNow("> ^C"));
}

// Executes a line that the engine recognises as a step, and calls `sendCommand` for any other line.
// The caller must hold the action queue.
async function executeLine(line, sendCommand) {
  const input = await ENGINE.ask({ ask: "interpret", text: TEXT.value, line });
  if (input.mistakes) return refuseChange(input.mistakes);
  // redis-cli would print the control sequence that clears a terminal.
  if (input.text === "clear") {
    showTerminal(false);
    return true;
  }
  if (input.is === "command" || input.is === "program") return sendCommand(input);
  if (input.is === "step") return takeLessonStep(input.text) || (input.has_output ? sendNow(input.text) : actNow(input.text));

  notice();
  await skipNow(input.duration_us / 1e6);
  return true;
}

// Types a line into the open redis-cli, or else starts a redis-cli for it. The caller must hold the action queue.
function sendTyped({ is, text, has_address: hasAddress, is_interactive: isInteractive }) {
  const cli = openCli();
  if (cli && is === "command") {
    // With the clock stopped, a node that has just been resumed has not replied yet.
    const pause = terminalState.nextPause(cli, now);
    if (!cli.is_cluster_manager && pause > now && pause - now <= SECONDS * 1e6) seek(pause);
    if (openPrompt() !== null || text === "^C") return sendNow(`> ${text}`.trimEnd());
    if (!cli.is_cluster_manager) return refuseChange([{ message: "redis-cli is waiting for a reply", hint: "let time pass, or press Ctrl-C" }]);
  }

  const step = hasAddress ? text : typedStep(text, $("port").value, $("follow").checked);
  return takeLessonStep(step) || sendNow(isInteractive && isFreePlay() ? `interactive: ${step}` : step);
}

// Executes a step, or sends a command to the open redis-cli or the selected node. Returns true on success.
async function submitCommand(text) {
  if ($("commands").contains(document.activeElement)) $("toggle-commands").focus();
  if (COMMAND_HISTORY.at(-1) !== text) COMMAND_HISTORY.push(text);
  historyIndex = COMMAND_HISTORY.length;
  return enqueue(() => executeLine(text, sendTyped));
}

$("prompt").addEventListener("submit", async (event) => {
  event.preventDefault();
  const text = $("command").value.trim();
  if (!text) return skip(SECONDS);
  $("command").value = "";
  // A refused line can be corrected.
  if (!(await submitCommand(text))) $("command").value ||= text;
});
$("interrupt").addEventListener("click", () => interruptCli().then(() => $("toggle-commands").focus()));
$("command").addEventListener("keydown", ({ key, ctrlKey, target }) => {
  if (ctrlKey && key === "c" && target.selectionStart === target.selectionEnd) interruptCli();
});
$("printed").addEventListener("click", ({ target }) => {
  const id = target.closest("[data-id]")?.dataset.id;
  if (id && getSelection().isCollapsed) insertId(id);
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
