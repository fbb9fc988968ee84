// The challenge panel. The engine supplies the cluster, seed, workloads and goal of each challenge,
// and judges every attempt. The verdict is a function of the displayed run and the displayed time,
// so it cannot precede the picture or outlive it.

// The current challenge, or null if none is open. Besides the engine's description, it has:
//
// - `reviews`, the engine's verdicts for the scenario texts that are known to be valid attempts.
// - `shown`, the displayed run and its text.
// - `draft`, the step whose placeholders the player is choosing, or null.
// - `drawn`, which identifies the contents of the panel, to skip redundant redraws.
let challenge = null;

// The time that passes after a command, in microseconds. It is enough for the node to reply.
const CHALLENGE_REPLY_TIME = 10_000;
const CHALLENGE_QUERIES = ["cluster nodes", "cluster info", "role", "dbsize"];

// Formats an engine error as a sentence. Its line is omitted, because the player cannot edit it.
const challengeError = ({ message, label }) =>
  `${message[0].toUpperCase()}${message.slice(1)}${label ? ` (${label})` : ""}.`;

const reviewAttempt = (text) => askEngine({ ask: "attempt", challenge: challenge.name, text });

// Opens the challenge that `link` refers to, and returns false if the link is invalid.
async function playChallenge(link) {
  const details = await askEngine({ ask: "challenge", link });
  if (details.mistakes) {
    const [{ message, hint }] = details.mistakes;
    notice(`Cannot open the challenge: ${message}`, hint ? `. Hint: ${hint}` : "");
    return false;
  }
  const tools = challengeTools(details);
  challenge = { ...details, tools, reviews: new Map(), shown: { run: runResult }, draft: null, drawn: [] };
  // The empty attempt is judged only when its verdict is needed, so that the picture appears sooner.
  challenge.reviews.set(details.text, { moves: [], settled: details.start, decided: details.end, isPending: true });
  const isOpen = () => now < details.end;
  restrict({
    allows: (step) => isOpen() && tools.some((tool) => fitsTool(tool, step)),
    actions: (node) => (isOpen() ? toolMenu(tools, node, chooseChallengeStep) : []),
    commands: () => CHALLENGE_QUERIES,
    vet: vetChallengeStep,
    end: details.end,
  });
  await begin(details.text);
  return true;
}

function closeChallenge() {
  if (!challenge) return;
  challenge = null;
  restrict(null);
  // The verdict must not stay beside whatever is opened next.
  drawTask({ kicker: "Loading…", title: "", body: [] });
}

// Returns the reason why a step cannot be added, or null. `text` is the scenario with the step.
async function vetChallengeStep(step, text) {
  const { reviews } = challenge;
  const review = await reviewAttempt(text);
  if (review.mistakes) return challengeError(review.mistakes[0]);
  if (review.ignored.length) {
    const [[failed, why]] = review.ignored;
    const conflict = failed === step ? "" : `, because your later step \`${failed}\` would fail`;
    return `Ignored \`${step}\`${conflict}: ${why}.`;
  }
  reviews.set(text, review);
  return null;
}

// Adds a step once all its placeholders have values. Until then, the panel asks for the next one.
async function chooseChallengeStep(tool, values) {
  const isComplete = values.length === tool.blanks.length;
  challenge.draft = isComplete ? null : { tool, values };
  showTerminal(false);
  if (!isComplete) stopTime();
  drawChallenge();
  if (!isComplete) return $("task").querySelector(".challenge-choices button").focus();
  await enqueue(async () => {
    if (!(await actNow(filledWords(tool, values).join(" "))) || !isCommandTool(tool.words) || isPlaying()) return;
    // Let the node reply, but stop at a win, whose evidence may not last.
    seek(Math.min(now + CHALLENGE_REPLY_TIME, challenge.reviews.get(TEXT.value).decided));
  });
}

// Uses a node that was clicked as the value that the panel asks for. Returns false if it asks for none.
function answerChallengeDraft(name) {
  if (!challenge?.draft) return false;
  const { tool, values } = challenge.draft;
  const value = offeredValues(tool, values).find((value) => [name, `{${name}.id}`].includes(value));
  if (value === undefined || !tool.blanks[values.length].text.includes("NODE")) return false;
  chooseChallengeStep(tool, [...values, value]);
  return true;
}

// Displays an attempt at time `at`. The run is the one that the engine judges: it has no ignored
// steps and no edits to the cluster.
async function showAttempt(text, at) {
  const opened = challenge;
  const review = await reviewAttempt(text);
  if (challenge !== opened) return;
  const judged = review.text ?? text;
  opened.reviews.set(judged, review);
  if (judged === opened.shown.text) return drawChallenge();
  stopTime();
  replaceText(judged);
  if (await run()) seek(at + (review.delay ?? 0));
}

// Takes over a stored attempt, which can contain anything that an earlier release let the player type.
const restoreAttempt = (text, at) => enqueue(() => challenge && showAttempt(text, at), AMENDMENT);

// Replaces the attempt with these moves.
async function keepMoves(moves, at) {
  let { text } = challenge;
  notice();
  for (const [time, step] of moves) {
    const request = { ask: "act", text, at: time - runResult.began, step, lasts: Number.MAX_SAFE_INTEGER };
    const reply = await ENGINE.ask(request);
    if (reply.mistakes) return refuseChange(reply.mistakes);
    text = reply.text;
  }
  await showAttempt(text, at);
  if (challenge) seek(at);
}

// Plays the changes in the cluster first, so that they are not lost in the wait for the time limit.
async function playOutcome({ settled, decided }) {
  if (now >= settled || (await playUntil(settled))) await playUntil(Math.min(decided, challenge.end));
}

addEventListener("moment", () => {
  if (!challenge) return;
  if (challenge.shown.run !== runResult) {
    challenge.shown = { run: runResult, text: TEXT.value };
    challenge.draft = null;
    if (!challenge.reviews.get(TEXT.value)?.moves) restoreAttempt(TEXT.value, now);
  }
  if (challenge.shown.text === undefined) return;
  if (now < challenge.start) return seek(challenge.start);
  drawChallenge();
});

function drawChallenge() {
  const { shown, draft, number, count, title } = challenge;
  const review = challenge.reviews.get(shown.text) ?? { moves: [] };
  const isDecided = shown.text === TEXT.value && now >= Math.min(review.decided, challenge.end);
  if (isDecided && review.isPending) {
    const { reviews } = challenge;
    reviews.delete(shown.text);
    enqueue(async () => {
      if (challenge?.reviews !== reviews) return;
      reviews.set(shown.text, await reviewAttempt(shown.text));
      drawChallenge();
    });
    return;
  }
  const contents = [review, isDecided, draft];
  if (contents.every((part, at) => part === challenge.drawn[at])) return;
  challenge.drawn = contents;
  if (isDecided) showTerminal(false);
  let panel = draft ? draftPanel : attemptPanel;
  if (isDecided) panel = review.done ? winPanel : lossPanel;
  if (review.mistakes) panel = refusedPanel;
  drawTask({ kicker: `Challenge ${number} of ${count}`, title, ...panel(review) });
  // On a phone, the latest step matters more than the start of the task.
  if (panel === attemptPanel && review.moves.length) $("task-body").scrollTop = $("task-body").scrollHeight;
}

const restartChallengeButton = (text, attributes) =>
  button(text, () => enqueue(() => keepMoves([], challenge.start)), attributes);

// Formats a time that is relative to the zero of the viewer's clock. Like the clock and the account, it truncates.
const challengeTime = (at) => element("span", { class: "challenge-time" }, `${(Math.trunc(at / 1e4) / 100).toFixed(2)} s`);

function moveList(moves) {
  const item = (move) => {
    const [at, step] = move;
    const others = moves.filter((other) => other !== move);
    const labels = { "aria-label": `Remove ${step}`, "title": "Remove this step" };
    const remove = button("✕", () => enqueue(() => keepMoves(others, at)), labels);
    const text = element("code", {}, step.replace(/^redis-cli -p (\S+)/, "$1>"));
    return element("li", {}, challengeTime(Math.max(0, at - runResult.page.zero)), text, remove);
  };
  const attributes = { "class": "challenge-list challenge-moves", "aria-label": "Your steps" };
  return moves.length ? [element("ol", attributes, ...moves.map(item))] : [];
}

function attemptPanel(review) {
  const { task, tools, beat, best, time } = challenge;
  const toolButton = (tool) =>
    button(tool.name + (tool.blanks.length ? "…" : ""), () => chooseChallengeStep(tool, []), { title: tool.text });
  const toolbar = challengeGroup("challenge-tools", "Allowed actions", tools.map(toolButton));
  if (review.moves.length) {
    const play = button("Play the outcome", () => playOutcome(review), { class: "primary" });
    return {
      body: [paragraph(task), ...moveList(review.moves)],
      actions: [toolbar, play, restartChallengeButton("Start over")],
    };
  }
  const record = beat ? `The sender solved this in ${beat}. Best so far: ${best}.` : `Best so far: ${best}.`;
  const help = `${record} Time limit: ${time}. Click a node to act, and use the clock to wait between steps.`;
  return { body: [paragraph(task), paragraph(help, { class: "aside" })], actions: [toolbar] };
}

function draftPanel() {
  const { tool, values } = challenge.draft;
  const cancel = () => ((challenge.draft = null), drawChallenge());
  return { body: toolChooser(tool, values, chooseChallengeStep), actions: [button("Cancel", cancel)] };
}

const challengeVerdict = (mood, text) => paragraph(text, { class: `verdict ${mood}`, role: "status" });

function winPanel({ result, account, moments, solution, explanation, link, text }) {
  const next = element("a", { class: "button primary", href: `#challenge=1.${challenge.next}` }, "Next challenge");
  const moment = ([at, text]) => element("li", {}, challengeTime(at), element("span", {}, text));
  return {
    body: [
      challengeVerdict("good", result),
      replayOffer(text),
      element("ol", { "class": "challenge-list", "aria-label": "What happened" }, ...moments.map(moment)),
      // The picture stops at the win, but the account goes on.
      element("h3", {}, "Your run, up to the time limit"),
      paragraph(account),
      element("h3", {}, "The author's solution"),
      element("ol", { class: "challenge-list" }, ...solution.map((step) => element("li", {}, element("code", {}, step)))),
      paragraph(explanation),
    ],
    actions: [
      ...(challenge.next ? [next] : []),
      button("Share", () => shareScore(link)),
      restartChallengeButton("Start over"),
    ],
  };
}

function lossPanel({ why, account, moves }) {
  const back = moves.length ? [button("Back to my last step", () => seek(moves.at(-1)[0]))] : [];
  return {
    body: [challengeVerdict("bad", `Not yet: ${why}`), paragraph(account), ...moveList(moves)],
    actions: [restartChallengeButton("Try again", { class: "primary" }), ...back],
  };
}

const refusedPanel = ({ mistakes }) => ({
  body: [problemParagraph("The attempt could not be checked."), paragraph(challengeError(mistakes[0]))],
  actions: [restartChallengeButton("Start over")],
});

const shareScore = (link) =>
  shareLink(`${location.href.split("#")[0]}#challenge=${link}`, "It shows your score, but not your steps.");

// Offers a link to a won lesson or challenge as a plain scenario, which anyone can play.
function replayOffer(text) {
  const share = async () => shareLink(await urlOf(text), "It replays your steps.");
  return element("p", {}, button("Copy a link that replays your steps", share, { class: "inline" }));
}

// Copies the link to the clipboard. The link is also displayed in case clipboard access is denied.
async function shareLink(address, purpose) {
  const isCopied = await navigator.clipboard?.writeText(address).then(() => true, () => false);
  const field = element("input", { "readonly": "", "value": address, "aria-label": "Link" });
  const isFile = location.protocol === "file:" ? " This page is a local file, so send the file as well." : "";
  notice(isCopied ? "Link copied. " : "Copy this link: ", field, ` ${purpose}`, isFile);
  field.select();
}
