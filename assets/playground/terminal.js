// The terminal. Each command is added to the scenario as a step, and its output is read from the
// result of the run.

// Each command advances the clock by one second, so that repeating a command shows how the cluster
// changes over time.
const SECONDS = 1;
// The command history for the arrow keys, and the current position in it.
const COMMAND_HISTORY = [];
let historyIndex = 0;

// Renders redis-cli output. Node IDs are truncated with CSS so that copying still yields the full
// ID, and failure flags are highlighted.
const printedLines = (text) =>
  text.split("\n").map((line) =>
    element(
      "div",
      {},
      ...line
        .split(/\b([0-9a-f]{40}\b|fail\??(?=[ ,]))/)
        .map((part, index) => (index % 2 ? element("span", part.length === 40 ? { class: "id", title: part } : { class: "flag" }, part) : part)),
      "\n",
    ),
  );

// A cache key for the displayed output, used to skip redundant redraws.
let shown = "";

function drawTerminal() {
  const typed = runResult.commands.filter(({ at }) => at <= now);
  const ended = typed.filter(({ until }) => until !== null && until <= now);
  const wanted = JSON.stringify([typed.length, ended]);
  if (wanted === shown) return;
  shown = wanted;
  const lines = typed.flatMap(({ line, printed, until }) => {
    const isOver = until !== null && until <= now;
    const output = isOver ? printed.trimEnd() : "… (no reply yet: press +1 s)";
    return [element("b", {}, `$ ${line}`), element("pre", {}, ...printedLines(output))];
  });
  $("printed").replaceChildren(...(lines.length ? lines : [element("p", {}, "No commands yet.")]));
  $("printed").scrollTop = $("printed").scrollHeight;
}

// Converts terminal input to a scenario step. A redis-cli command with `-p` or `--cluster` is used
// as is, and anything else is sent to the selected node. Commands separated by `;` share one
// connection.
function typedStep(text, node) {
  if (/^redis-cli .*(-p |--cluster )/.test(text)) return text;
  text = text.replace(/^redis-cli +/, "");
  const address = node.includes(":") ? `-h ${node.replace(/:\d+$/, "")} ` : "";
  const program = `redis-cli ${$("follow").checked ? "-c " : ""}${address}-p ${PORT.exec(node)[0]}`;
  const commands = text.split(/;(?=(?:[^"]*"[^"]*")*[^"]*$)/).map((command) => command.trim());
  return commands.length === 1 ? `${program} ${text}` : [program, ...commands.map((command) => `> ${command}`)].join("\n");
}

$("prompt").addEventListener("submit", async (event) => {
  event.preventDefault();
  const text = $("command").value.trim();
  if (!text) return skip(SECONDS);
  if (!(await act(typedStep(text, $("port").value)))) return;
  $("command").value = "";
  if (COMMAND_HISTORY.at(-1) !== text) COMMAND_HISTORY.push(text);
  historyIndex = COMMAND_HISTORY.length;
  if (!isPlaying()) await skip(SECONDS);
});
// The up and down arrows move through the command history.
$("command").addEventListener("keydown", (event) => {
  const direction = { ArrowUp: -1, ArrowDown: 1 }[event.key];
  if (!direction || !COMMAND_HISTORY.length) return;
  event.preventDefault();
  historyIndex = Math.max(0, Math.min(COMMAND_HISTORY.length, historyIndex + direction));
  $("command").value = COMMAND_HISTORY[historyIndex] ?? "";
});
