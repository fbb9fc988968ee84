// The playground screen: opens the sandbox, lesson, challenge or scenario that the URL fragment names.

// The built-in lessons, challenges and scenarios. They are loaded when the screen is first shown.
let LIBRARY = null;
// The fragment of the content that is open.
let openedHash = null;
// The class is loaded with the library. Lessons and challenges have no panel.
let ScriptPanel = null;
let scriptPanel = null;
addEventListener("moment", () => scriptPanel?.root.isConnected && scriptPanel.draw(now));
// The text of the scenario on the command line, without the changes made on this page.
let givenText = null;

// `run` executes the scenario and displays the result. If the scenario is invalid, the previous
// result stays visible. This counter is used to discard stale replies.
let runCount = 0;
async function run() {
  const number = ++runCount;
  const text = TEXT.value;
  const reply = await ENGINE.ask({ ask: "run", name: "scenario", text });
  if (number !== runCount) return false;
  showErrors(reply.mistakes ?? (reply.failure ? [reply.failure] : []));
  document.body.classList.toggle("wrong", Boolean(reply.mistakes));
  if (openedHash === SANDBOX && !reply.mistakes && !reply.failure) drawSandboxTask(reply);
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
  markUndoStart();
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
  const advice = mistakes
    ? "The picture shows the last valid scenario until the errors are fixed."
    : "Press Run, or click a step to go there. Click a node to inject a fault.";
  const problem = mistakes ? mistakes[0].message : failure && `The run ends early: ${failure.message}`;
  drawTask({
    kicker: "Scenario",
    title: mistakes ? "Invalid scenario" : page.title || "Untitled",
    body: [paragraph(advice), problem ? paragraph(problem, { class: "verdict bad" }) : "", scriptPanel?.root ?? ""],
    actions: [button("Edit the scenario", () => showTool("script")), button("Settings", () => showTool("settings"))],
  });
}

const SANDBOX = "#sandbox";
// At this speed, the sandbox's messages are slow enough to be drawn to scale.
const SANDBOX_SPEED = 0.5;

function drawSandboxTask({ page }) {
  drawTask({
    kicker: "Sandbox",
    title: page.title || "Untitled",
    body: [
      paragraph("Click a node to kill it, or drag between two nodes to cut their link."),
      paragraph("Each dart is a message, and one with `?` carries a suspicion. Stop the clock and click a dart to read it."),
      paragraph("A node's sheet lists its last messages too.", { class: "aside" }),
    ],
    actions: [button("Start over", reopenPlayground), button("Settings", () => showTool("settings"))],
  });
}

// Treats the editor's text as a new scenario, with its own title, clock and link.
async function openEditedText() {
  const text = TEXT.value;
  closeLesson();
  restrict(null);
  if (openedHash === SANDBOX) setSpeed(1);
  openedHash = null;
  const running = begin(text);
  openedHash = replaceHash(new URL(await urlOf(text)).hash);
  await running;
}

// Opens a scenario's text. If it is invalid, the editor shows its errors beside a default cluster.
async function openScenario(text) {
  if (await begin(text)) return;
  if (!runResult) {
    await begin((await ENGINE.ask({ ask: "open", name: LIBRARY.lessons[0].name })).text);
    await begin(text);
  }
  showTool("script");
}

// Opens the scenario on the command line. If its file has changed, it replaces the session's text.
async function openGiven(session) {
  const given = await ENGINE.givenScenario?.();
  if (!given) return rejectLink("This playground was started without a scenario.");

  // The editor normalises line endings.
  givenText = given.text.replaceAll("\r\n", "\n");
  await openScenario(givenText);
  if (session && session.givenText !== givenText) {
    if (![session.givenText, givenText].includes(session.text)) {
      HISTORY.push(session.text);
      drawUndo();
      notice("The file has changed. Undo restores the version with your changes from this page.");
    }
    session.text = TEXT.value;
  }
  if (given.error) notice(...prose(`${given.error}. Showing the last valid version: fix the file and reload.`));
}

// The session is saved in `sessionStorage` so that it survives a reload.
const STORAGE_KEY = "playground";
addEventListener("pagehide", () => {
  const session = { hash: openedHash, progress: lesson?.progress, text: TEXT.value, at: now, givenText };
  try {
    if (runResult) sessionStorage.setItem(STORAGE_KEY, JSON.stringify(session));
  } catch {
    // Some browsers disable storage for file: URLs.
  }
});

function savedSession() {
  try {
    const session = JSON.parse(sessionStorage.getItem(STORAGE_KEY));
    // Earlier releases stored the whole address, and the time as `now`.
    return session?.address ? { hash: new URL(session.address).hash, text: session.text, at: session.now } : session;
  } catch {
    return null;
  }
}

$("computing").addEventListener("click", () => ENGINE.cancel());

async function loadPlayground() {
  ({ ScriptPanel } = await import("#web/playground/script-panel.js"));
  const { MessageFeed } = await import("#web/playground/message-feed.js");
  messageFeed = new MessageFeed(ENGINE, () => viewer.redraw());
  const replies = await Promise.all(["viewer", "library", "challenges"].map((ask) => ENGINE.ask({ ask })));
  const { html, scenarios, lessons, challenges, words, versions } = Object.assign({}, ...replies);
  LIBRARY = { lessons, challenges, scenarios: scenarios.filter(({ name }) => !name.startsWith("lessons/")) };
  const { Picker } = await import("#web/playground/picker.js");
  new Picker(LIBRARY, {
    current: () => location.hash,
    // The current fragment would not navigate, so its content is restarted.
    choose: (hash) => (hash === location.hash ? reopenPlayground() : location.assign(hash)),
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
    async sandbox() {
      setSpeed(SANDBOX_SPEED);
      await begin((await ENGINE.ask({ ask: "sandbox" })).text);
    },
    async lesson(number, session) {
      if (!/^\d+$/.test(number) || !LIBRARY.lessons[number - 1]) {
        return rejectLink(`There is no lesson ${number}: lessons are numbered from 1 to ${LIBRARY.lessons.length}.`);
      }
      await openLesson(Number(number), session?.progress);
    },
    challenge: (link) => playChallenge(link),
    async scenario(name) {
      if (!LIBRARY.scenarios.some((known) => known.name === name)) return rejectLink(`There is no scenario ${name}.`);
      await openScenario((await ENGINE.ask({ ask: "open", name })).text);
    },
    given: (_, session) => openGiven(session),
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

async function openHash(hash, session) {
  const [, kind, encoded = ""] = /^#(\w+)(?:=(.*))?$/.exec(hash) ?? [];
  if (!OPENERS.has(kind)) return rejectLink("This link was created by a newer version of the playground.");
  let value;
  try {
    value = decodeURIComponent(encoded);
  } catch {
    return rejectLink(TRUNCATED_LINK);
  }
  return OPENERS.get(kind)(value, session);
}

function replaceHash(hash) {
  // The user may have moved on to another screen while the content was loading.
  if (!$("playground-screen").hidden) history.replaceState(null, "", hash);
  return hash;
}

async function openWanted() {
  const saved = LIBRARY ? null : savedSession();
  if (!LIBRARY) await loadPlayground();
  if ($("playground-screen").hidden) return;
  // `#playground` returns to the content that was open last.
  const hash = location.hash === "#playground" ? replaceHash(openedHash ?? saved?.hash ?? "#lesson=1") : location.hash;
  if (hash !== openedHash) await openContent(hash, saved);
  const isShown = !$("playground-screen").hidden && openedHash === SANDBOX;
  if (isShown && !matchMedia("(prefers-reduced-motion: reduce)").matches) startTime();
}

async function openContent(hash, saved) {
  const session = saved?.hash === hash ? saved : null;
  await queue;
  closeLesson();
  closeChallenge();
  restrict(null);
  notice();
  showTool(null);
  showTerminal(false);
  // Lessons are timed for real time.
  if (openedHash === SANDBOX) setSpeed(1);
  openedHash = hash;
  if ((await openHash(hash, session)) === false) {
    openedHash = location.hash === hash ? replaceHash("#lesson=1") : "#lesson=1";
    await openLesson(1);
  } else if (session) {
    await restoreMark(session);
  }
}

// Links are opened one after another, because each takes several requests to the engine.
let opening = Promise.resolve();

function showPlayground() {
  const done = opening.then(openWanted);
  opening = done.catch(() => {});
  return done;
}

// Opens the content of the current fragment again, from its start.
function reopenPlayground() {
  openedHash = null;
  return showPlayground();
}

function hidePlayground() {
  stopTime();
  $("picker").close();
}
