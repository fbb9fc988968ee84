// The playground screen: opens the lesson, challenge or scenario that the URL fragment names.

// `run` executes the scenario and displays the result. If the scenario is invalid, the previous
// result stays visible. This counter is used to discard stale replies.
let runCount = 0;
async function run() {
  const number = ++runCount;
  const reply = await ENGINE.ask({ ask: "run", name: "scenario", text: TEXT.value });
  if (number !== runCount) return false;
  showErrors(reply.mistakes ?? (reply.failure ? [reply.failure] : []));
  document.body.classList.toggle("wrong", Boolean(reply.mistakes));
  if (reply.mistakes) return false;
  runResult = reply;
  drawNodeSelect();
  drawSettings(runResult.settings);
  showResult();
  return true;
}

// The session is saved in `sessionStorage` so that it survives a reload.
const STORAGE_KEY = "playground";
addEventListener("pagehide", () => {
  const all = { address: location.href, lesson: lesson?.name, text: TEXT.value, now };
  try {
    if (runResult) sessionStorage.setItem(STORAGE_KEY, JSON.stringify(all));
  } catch {
    // Some browsers disable storage for file: URLs.
  }
});

function savedSession() {
  try {
    const all = JSON.parse(sessionStorage.getItem(STORAGE_KEY));
    return all?.address === location.href ? all : null;
  } catch {
    return null;
  }
}

// Restores a saved session.
async function resume({ lesson, text, now: at }) {
  if (lesson) await openLesson(lesson);
  else await begin(text);
  replaceText(text);
  if (await run()) seek(at);
}

// Loads a scenario and rewinds to its start.
async function begin(text) {
  stopTime();
  now = 0;
  $("scenarios").value = "";
  replaceText(text);
  return run();
}

$("scenarios").addEventListener("change", async () => {
  const name = $("scenarios").value;
  if (!name) return;
  closeLesson();
  const { text } = await ENGINE.ask({ ask: "open", name });
  await begin(text);
  $("scenarios").value = name;
});

$("computing").addEventListener("click", () => ENGINE.cancel());

async function loadPlayground() {
  const [{ html }, { scenarios, lessons, words, versions }] = await Promise.all([ENGINE.ask({ ask: "viewer" }), ENGINE.ask({ ask: "library" })]);
  $("lessons").append(...lessons.map(({ name, title }, at) => element("option", { value: name }, `${at + 1}. ${title}`)));
  $("scenarios").append(
    ...scenarios
      .filter(({ name }) => !name.startsWith("lessons/"))
      .map(({ name, title }) => element("option", { value: name }, title)),
  );
  $("server").append(...versions.map(({ name, title }) => element("option", { value: name }, title)));
  $("words").append(
    ...Object.entries(words).flatMap(([word, meaning]) => [
      element("dt", {}, ...prose(word)),
      element("dd", {}, ...prose(meaning)),
    ]),
  );
  await openFrame(html);
  return lessons;
}

let lessonNames = null;
let opening = Promise.resolve();

function showPlayground() {
  return (opening = opening.then(async () => {
    const last = lessonNames ? null : savedSession();
    lessonNames ??= (await loadPlayground()).map(({ name }) => name);
    if (last) await resume(last);
    else await openWanted(lessonNames[0]);
    await openChallenges();
  }));
}

function hidePlayground() {
  stopTime();
}

// Matches the URL fragments that this version supports.
const KNOWN_HASH = /^#playground$|^#(s|challenge|lesson)=/;

async function openWanted(first) {
  if (location.hash === "#playground" && runResult) return;
  const numbered = lessonNames[/^#lesson=(\d+)$/.exec(location.hash)?.[1] - 1];
  if (numbered) return openLesson(numbered);
  if (!KNOWN_HASH.test(location.hash)) notice("This link was created by a newer version of the playground. Showing the first lesson instead.");
  try {
    const text = await textFromUrl();
    if (text !== null && (await begin(text))) return closeLesson();
    if (text !== null) {
      await openLesson(first);
      replaceText(text);
      return void (await run());
    }
  } catch {
    notice("This link is incomplete and may have been truncated. Showing the first lesson instead.");
  }
  await openLesson(first);
}
