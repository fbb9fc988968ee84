// The playground screen: opens the sandbox, lesson, challenge or scenario that the URL fragment names.

// The built-in lessons, challenges and scenarios. They are loaded when the screen is first shown.
let LIBRARY = null;
// The open `Session`, or null while its content is loading.
let session = null;
// The ID of the session that is open or loading.
let openedHash = null;
// The class is loaded with the library. Lessons and challenges have no panel.
let ScriptPanel = null;
let scriptPanel = null;
addEventListener("moment", () => scriptPanel?.root.isConnected && scriptPanel.draw(now));
// The latest text that the engine has rejected.
let invalidText = null;

// `run` executes the scenario and displays the result. If the scenario is invalid or the request
// fails, the previous result stays visible. This counter is used to discard stale replies.
let runCount = 0;
async function run() {
  const number = ++runCount;
  const text = TEXT.value;
  const reply = await ENGINE.ask({ ask: "run", name: "scenario", text });
  if (number !== runCount) return false;
  const isValid = showRun(text, reply);
  // The action that needs this run must not go on.
  RequestFailure.check(reply.mistakes);
  return isValid;
}

// Displays the engine's reply for a text. Returns false if the text is invalid or the request has failed.
function showRun(text, reply) {
  if (reply.mistakes?.[0].unanswered) {
    failures.show("action", new RequestFailure(reply.mistakes[0]), () => enqueue(run));
  } else {
    failures.clear("action");
    messageFeed.resume();
    if (reply.mistakes) invalidText = text;
  }
  showErrors(reply.mistakes ?? (reply.failure ? [reply.failure] : []));
  document.body.classList.toggle("wrong", Boolean(reply.mistakes));
  if (isSandbox() && !reply.mistakes && !reply.failure) drawSandboxTask(reply);
  else if (!lesson && !challenge) drawScenarioTask(reply);
  if (reply.mistakes) return false;
  runResult = reply;
  runText = text;
  drawNodeSelect();
  drawSettings();
  drawActions();
  showResult();
  return true;
}

// Loads a scenario and rewinds to its start.
async function begin(text) {
  stopTime();
  now = 0;
  replaceText(text);
  return run();
}

// Fills the side panel for a scenario that is neither a lesson nor a challenge.
function drawScenarioTask(reply) {
  const { page, mistakes, failure } = reply;
  const goTo = (at, isBeforeActions) => {
    stopTime();
    seek(at, isBeforeActions);
  };
  scriptPanel = mistakes ? null : new ScriptPanel(reply, { seek: goTo, formatLine: printedLine });
  let title = page?.title || "Untitled";
  let advice = "Press Run, or click a step to go there. Click a node to inject a fault.";
  if (mistakes?.[0].unanswered) {
    title = "The scenario has not run";
    advice = "The picture shows another run. You can still edit and save this scenario.";
  } else if (mistakes) {
    title = "Invalid scenario";
    advice = "The picture shows the last valid scenario until the errors are fixed.";
  }
  const problem = mistakes ? mistakes[0].message : failure && `The run ends early: ${failure.message}`;
  drawTask({
    kicker: "Scenario",
    title,
    body: [paragraph(advice), problem ? paragraph(problem, { class: "verdict bad" }) : "", scriptPanel?.root ?? ""],
    actions: [
      button("Edit the scenario", () => showTool("script")),
      isSandbox() ? button("Start over", reopenPlayground) : button("Settings", () => showTool("settings")),
    ],
  });
}

const SANDBOX = "#sandbox";
const EMPTY_SANDBOX = "#sandbox=empty";
const isSandbox = () => openedHash === SANDBOX || openedHash === EMPTY_SANDBOX;
// At this speed, the sandbox's messages are slow enough to be drawn to scale.
const SANDBOX_SPEED = 0.5;

function drawSandboxTask({ page }) {
  drawTask({
    kicker: "Sandbox",
    title: page.title || "Untitled",
    body: [
      openedHash === EMPTY_SANDBOX ? paragraph("Try `set key value` before and after you create the cluster. Use the buttons, or type `redis-cli --cluster help`.") : "",
      paragraph("Click a node to kill it, or drag between two nodes to cut their link."),
      paragraph("Each dart is a message, and one with `?` carries a suspicion. Stop the clock and click a dart to read it."),
      paragraph("A node's sheet lists its last messages too.", { class: "aside" }),
    ],
    actions: [
      ...operationButtons(),
      button("Start over", reopenPlayground),
      button("Settings", () => showTool("settings"), { class: "optional" }),
    ],
  });
}

// Treats the editor's text as a new scenario, with its own title, clock and link.
function openEditedText() {
  if (!session) return;
  const previous = session;
  closeContent();
  attachSession(SESSIONS.fork(previous, TEXT.value));
  history.replaceState({ session: session.id }, "");
  now = 0;
}

// Opens a scenario's text. If it is invalid or takes too long, the editor shows it beside another cluster.
async function openScenario(source) {
  const text = editorText(source);
  const reply = await ENGINE.ask({ ask: "run", name: "scenario", text });
  if (reply.mistakes && !runResult) await begin((await askEngine({ ask: "open", name: LIBRARY.lessons[0].name })).text);

  now = 0;
  replaceText(text);
  showRun(text, reply);
}

// Opens the scenario on the command line. If its file has changed, it replaces the session's text.
async function openGiven(stored) {
  const given = await ENGINE.givenScenario?.();
  if (!given) return rejectLink("This playground was started without a scenario.");

  const text = editorText(given.text);
  await openScenario(text);
  if (stored && stored.start !== text) {
    const hasOwnChanges = stored.isEdited && stored.text !== text;
    stored.edit(text, hasOwnChanges ? {} : AMENDMENT);
    if (hasOwnChanges) notice("The file has changed. Undo restores the version with your changes from this page.");
  }
  if (given.error) notice(...prose(`${given.error}. Showing the last valid version: fix the file and reload.`));
}

async function loadSessions() {
  const sessionModule = await import("#web/playground/session.js");
  const failureModule = await import("#web/playground/failure.js");
  ({ AMENDMENT } = sessionModule);
  ({ RequestFailure } = failureModule);
  SESSIONS = new sessionModule.SessionStore();
  failures = new failureModule.FailureBanner(prose);
  $("notice").before(failures.root);
  enableControls(false);
  drawTourExit();
}

// The tour leads to the sandbox, unless the user has left a scenario of their own.
function drawTourExit() {
  document.querySelector("#tour-screen .exit").href = SESSIONS.latest?.isDraft ? "#playground" : SANDBOX;
}

// Stores all sessions, with the current time and progress. Returns false if the storage fails.
function saveSessions() {
  if (session) session.place = { at: now, progress: lesson?.progress ?? null };
  return SESSIONS?.save() ?? true;
}
addEventListener("pagehide", saveSessions);
// A phone can discard a hidden tab without any further event.
document.addEventListener("visibilitychange", saveSessions);
addEventListener("beforeunload", (event) => {
  if (!saveSessions() && SESSIONS.all.some(({ isEdited }) => isEdited)) event.preventDefault();
});

// The latest update of the address, which is asynchronous because it compresses the text.
let addressing = Promise.resolve();

// Makes Undo, the storage and the address follow the open session.
function publishSession() {
  drawUndo();
  if (!session) return;
  saveSessions();
  drawTourExit();
  addressing = addressing.then(writeAddress).catch(() => {
    // Safari limits the rate of updates. The next one catches up.
  });
}

async function writeAddress() {
  if (!session) return;
  const { id, text, isAddressedByText } = session;
  const hash = isAddressedByText ? new URL(await urlOf(text)).hash : id;
  // The user may have moved on to another history entry.
  if (history.state?.session === id && hash !== location.hash) history.replaceState(history.state, "", hash);
}

// Opens an entry of the picker. Choosing the open one must not discard its work.
function openPicked(hash) {
  if (hash === session?.id) notice("This is already open. ", button("Start afresh", reopenPlayground));
  // The address stays the same after a failure to open it, so it would not navigate.
  else if (hash === location.hash) showPlayground();
  else location.assign(hash);
}

$("computing").addEventListener("click", () => ENGINE.cancel());

async function loadPlayground() {
  ({ ScriptPanel } = await import("#web/playground/script-panel.js"));
  terminalState = await import("#web/playground/terminal-state.js");
  operations = await import("#web/playground/operations.js");
  const { OperationDialog } = await import("#web/playground/operation-dialog.js");
  operationDialog = new OperationDialog(runCommands);
  const { MessageFeed } = await import("#web/playground/message-feed.js");
  messageFeed = new MessageFeed(ENGINE, failures, () => viewer.redraw());
  const replies = await Promise.all(["viewer", "library", "challenges"].map((ask) => askEngine({ ask })));
  const { html, scenarios, lessons, challenges, words, versions } = Object.assign({}, ...replies);
  LIBRARY = { lessons, challenges, scenarios: scenarios.filter(({ name }) => !name.startsWith("lessons/")) };
  const { Picker } = await import("#web/playground/picker.js");
  new Picker(LIBRARY, {
    current: () => openedHash,
    work: () => SESSIONS.all.filter(({ isDraft, isEdited }) => isDraft || isEdited).reverse(),
    choose: openPicked,
  });
  $("server").append(...versions.map(({ name, title }) => element("option", { value: name }, title)));
  for (const [word, meaning] of Object.entries(words)) {
    $("words").append(element("dt", {}, ...prose(word)), element("dd", {}, ...prose(meaning)));
  }
  await openFrame(html);
}

// The functions that open each kind of fragment. They return false, after showing a notice, if the
// link is invalid.
const OPENERS = new Map(
  Object.entries({
    async sandbox(start) {
      if (start && start !== "empty") return rejectLink(`There is no sandbox ${start}.`);
      setSpeed(SANDBOX_SPEED);
      await begin((await askEngine({ ask: "sandbox", empty: Boolean(start) })).text);
      // The script of the empty sandbox starts its servers.
      if (!start) return;
      seek(1e6);
      showTerminal(!isCompact());
    },
    async lesson(number, stored) {
      if (!/^\d+$/.test(number) || !LIBRARY.lessons[number - 1]) {
        return rejectLink(`There is no lesson ${number}: lessons are numbered from 1 to ${LIBRARY.lessons.length}.`);
      }
      await openLesson(Number(number), stored?.place.progress);
    },
    challenge: (link) => playChallenge(link),
    async scenario(name) {
      if (!LIBRARY.scenarios.some((known) => known.name === name)) return rejectLink(`There is no scenario ${name}.`);
      await openScenario((await askEngine({ ask: "open", name })).text);
    },
    given: (_, stored) => openGiven(stored),
    // A draft is opened from its session, so this one is unknown.
    draft: () => rejectLink("This link only works in the tab that created it."),
    async s(code) {
      const text = await textFromLink(code).catch(() => null);
      return text === null ? rejectLink(TRUNCATED_LINK) : openScenario(text);
    },
  }),
);
const TRUNCATED_LINK = "This link is incomplete and may have been truncated.";

function rejectLink(problem) {
  notice(`${problem} Showing the first lesson instead.`);
  return false;
}

async function openHash(hash, stored) {
  if (stored?.isDraft) return openScenario(stored.text);
  const [, kind, encoded = ""] = /^#(\w+)(?:=(.*))?$/.exec(hash) ?? [];
  if (!OPENERS.has(kind)) return rejectLink("This link was created by a newer version of the playground.");
  let value;
  try {
    value = decodeURIComponent(encoded);
  } catch {
    return rejectLink(TRUNCATED_LINK);
  }
  return OPENERS.get(kind)(value, stored);
}

// Returns the ID of the session that the current history entry stands for, or else its fragment.
function wantedSession() {
  if (SESSIONS.get(history.state?.session)) return history.state.session;
  // `#playground` returns to the content that was open last.
  return location.hash === "#playground" ? (SESSIONS.latest?.id ?? FIRST_LESSON) : location.hash;
}
const FIRST_LESSON = "#lesson=1";

async function openWanted(isRestart) {
  if (!LIBRARY) await loadPlayground();
  await queue;
  if (wantedScreen().name !== "playground") return;

  const [id, hash, entry] = [wantedSession(), location.hash, history.state?.session];
  const stored = SESSIONS.get(id);
  const hasEdits = Boolean(stored?.canUndo && stored.isEdited);
  if (isRestart && stored) {
    closeContent();
    stored.restart();
  }
  if (id !== session?.id) await openContent(id);

  // The user may have moved on while the content was loading. The fragment of a known entry follows its text.
  if (history.state?.session !== entry || (!entry && location.hash !== hash)) return;
  history.replaceState({ session: session.id }, "");
  publishSession();
  if (hasEdits && $("notice").hidden) {
    if (isRestart) notice("Started over. ", button("Restore my changes", () => enqueue(undo)));
    else if (!entry && hash === id && !session.isDraft) notice("Your changes are kept. ", button("Start afresh", reopenPlayground));
  }
  const isLive = isSandbox() && TEXT.value === runText;
  if (isLive && !matchMedia("(prefers-reduced-motion: reduce)").matches) startTime();
}

// Leaves the open session, which keeps its state.
function closeContent() {
  stopTime();
  $("operation").close();
  saveSessions();
  session = null;
  TEXT.readOnly = true;
  closeLesson();
  closeChallenge();
  restrict(null);
  sliderStops.clear();
  notice();
  failures.clear();
  // Lessons are timed for real time.
  if (isSandbox()) setSpeed(1);
  openedHash = null;
}

function attachSession(opened) {
  session = SESSIONS.open(opened);
  openedHash = session.id;
  enableControls(true);
  drawSettings();
  drawActions();
}

// The controls need a run to act on.
function enableControls(isEnabled) {
  for (const id of ["view", "playback", "terminal", "settings", "free-step"]) $(id).inert = !isEnabled;
}

// Opens the content of a fragment from its start, and then restores its session if there is one.
async function openContent(id) {
  closeContent();
  showTool(null);
  showTerminal(false);
  openedHash = id;
  if ((await openHash(id, SESSIONS.get(id))) === false) {
    id = openedHash = FIRST_LESSON;
    await openHash(id, SESSIONS.get(id));
  }

  let opened = SESSIONS.get(id);
  opened ??= id.startsWith("#s=") ? SESSIONS.openDraft(TEXT.value) : SESSIONS.create(id, TEXT.value);
  if (!opened.isDraft) opened.start = TEXT.value;
  const at = opened.place.at ?? now;
  if (opened.text !== TEXT.value) {
    replaceText(opened.text);
    // If this run fails, the session still opens, because the user may have to shorten it.
    await enqueue(() => restoreMark({ text: TEXT.value, at }), AMENDMENT);
  } else if (at !== now) {
    seek(at);
  }
  attachSession(opened);
  // A challenge may have corrected a stored attempt in the meantime.
  replaceText(TEXT.value, AMENDMENT);
  if (TEXT.value === invalidText) showTool("script");
}

// Reports that the wanted content could not be loaded. The editor shows its stored text, so that it can be saved.
function showOpeningFailure(failure) {
  closeContent();
  enableControls(false);
  showTool(null);
  TEXT.value = SESSIONS.get(wantedSession())?.text ?? "";
  document.body.classList.add("wrong");
  drawUndo();
  const retry = button("Retry", () => showPlayground(), { class: "primary" });
  const body = [paragraph(failure.sentence, { class: "verdict bad" }), paragraph("Your work in this tab is kept.")];
  drawTask({ kicker: "Error", title: "Cannot open this page", body, actions: [retry] });
}

// Links are opened one after another, because each takes several requests to the engine.
let opening = Promise.resolve();

function showPlayground({ isRestart = false } = {}) {
  const done = opening.then(() => openWanted(isRestart)).catch((error) => {
    if (!(error instanceof RequestFailure)) throw error;
    showOpeningFailure(error);
  });
  opening = done.catch(() => {});
  return done;
}

// Opens the current content again, from its start. Undo restores the edits.
const reopenPlayground = () => showPlayground({ isRestart: true });

function hidePlayground() {
  stopTime();
  $("picker").close();
  $("operation").close();
}
