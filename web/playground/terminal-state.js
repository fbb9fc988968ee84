// Derives the contents of the terminal at one moment from the commands of a run.

/**
 * @typedef {object} Command A `CliRun` of `src/page/terminals.rs`.
 * @property {number} at
 * @property {number | null} until
 * @property {string} line
 * @property {string} printed
 * @property {[at: number, length: number][]} progress
 * @property {[at: number, offset: number][]} echoes
 * @property {[at: number, prompt: string | null][]} prompts
 * @property {boolean} is_interactive
 * @property {boolean} is_cluster_manager
 * @property {boolean} has_failed
 *
 * @typedef {object} Entry A line that was typed, with the output that has followed it so far.
 * @property {Command} command
 * @property {number} at
 * @property {string} typed The line, after its prompt.
 * @property {string} output
 * @property {boolean} isPending
 */

/**
 * @template T
 * @param {[at: number, value: T][]} changes
 * @param {number} now
 */
const valueAt = (changes, now) => changes.findLast(([at]) => at <= now)?.[1] ?? null;

/**
 * @param {Command} command
 * @param {number} now
 */
export const hasExited = ({ until }, now) => until !== null && until <= now;

/**
 * Returns the prompt at which a command waits for input, or null.
 * @param {Command} command
 * @param {number} now
 */
export const promptAt = (command, now) => (hasExited(command, now) ? null : valueAt(command.prompts, now));

/**
 * Returns the redis-cli that has the terminal's input, or null.
 * @param {Command[]} commands
 * @param {number} now
 */
export function readerAt(commands, now) {
  const latest = commands.findLast((command) => command.is_interactive && command.at <= now);
  return latest && !hasExited(latest, now) ? latest : null;
}

/**
 * Returns the time at which a command next prompts or exits, or null if it does neither in this run.
 * @param {Command} command
 * @param {number} now
 */
export function nextPause(command, now) {
  if (promptAt(command, now) !== null) return now;
  return command.prompts.find(([at, prompt]) => at > now && prompt !== null)?.[0] ?? command.until;
}

/**
 * Other commands can run between the lines of an interactive one, so each of those starts an entry.
 * @param {Command} command
 * @param {number} now
 * @returns {Entry[]}
 */
function entriesOf(command, now) {
  const isAtPrompt = promptAt(command, now) !== null;
  let printed = command.printed.slice(0, valueAt(command.progress, now) ?? 0);
  // The prompt is shown beside the input field.
  if (isAtPrompt) printed = printed.slice(0, printed.lastIndexOf("\n") + 1);

  const echoes = command.is_interactive ? command.echoes.filter(([at]) => at <= now) : [];
  const output = printed.slice(0, echoes[0]?.[1]);
  const entries = [{ command, at: command.at, typed: `$ ${command.line}`, output, isPending: false }];
  for (const [index, [at, offset]] of echoes.entries()) {
    const text = printed.slice(offset, echoes[index + 1]?.[1]);
    const lineEnd = text.indexOf("\n");
    entries.push({ command, at, typed: text.slice(0, lineEnd), output: text.slice(lineEnd + 1), isPending: false });
  }

  entries[entries.length - 1].isPending = !isAtPrompt && !hasExited(command, now);
  return entries;
}

/**
 * Returns the entries of the terminal, oldest first.
 * @param {Command[]} commands
 * @param {number} now
 */
export function entriesAt(commands, now) {
  const started = commands.filter(({ at }) => at <= now);
  return started.flatMap((command) => entriesOf(command, now)).sort((a, b) => a.at - b.at);
}
