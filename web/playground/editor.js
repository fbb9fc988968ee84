// The scenario editor, with undo, saving, opening and sharing. Every change of its text goes
// through the open session.

const TEXT = $("text");

// Returns a text as the editor holds it, with normalised line endings.
const editorText = (text) => text.replace(/\r\n?/g, "\n");

function drawUndo() {
  $("undo-action").hidden = $("undo").disabled = !session?.canUndo;
}

// Replaces the scenario text. Undo removes all the changes of one action together.
function replaceText(text, action = currentAction ?? {}) {
  if (text !== TEXT.value) TEXT.value = text;
  session?.edit(TEXT.value, action);
  publishSession();
}

function undo() {
  const revision = session?.undo();
  if (!revision) return;
  notice();
  TEXT.value = revision.text;
  if (revision.place) {
    // A restart has also reset the clock and the lesson, which must not be stored over the restored ones.
    session = openedHash = null;
    showPlayground();
  } else {
    publishSession();
    // This is a separate action, so that a retry does not undo a second one.
    enqueue(run);
  }
}

// Underlines errors in the editor and lists them below it.
function showErrors(mistakes) {
  const text = TEXT.value;
  const marks = [];
  let done = 0;
  const places = mistakes.filter(({ line, from }) => line && from >= 0).sort((a, b) => a.from - b.from);
  for (const { from, to } of places) {
    if (from < done) continue;
    marks.push(text.slice(done, from), element("mark", {}, text.slice(from, Math.max(to, from + 1)) || " "));
    done = Math.max(to, from + 1);
  }
  $("marks").replaceChildren(...marks, `${text.slice(done)}\n`);
  $("mistakes").replaceChildren(
    ...mistakes.map(({ line, message, label, hint }) =>
      element(
        "li",
        {},
        element("b", {}, line ? `Line ${line}: ` : "", message),
        label ? ` (${label})` : "",
        hint ? element("small", {}, `Hint: ${hint}`) : "",
      ),
    ),
  );
}

const base64 = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));

// Every way to give a password has one of these words, the option `-a` or `-u`, or an escape sequence.
const MAY_HAVE_PASSWORD = /auth|pass|user|[^\w\s][au]\b|\\[ux]/i;

// The address follows each edit, so only a text that needs the engine may wait for it.
async function withoutPasswords(text) {
  if (!MAY_HAVE_PASSWORD.test(text)) return text;
  const reply = await askEngine({ ask: "share", text });
  if (reply.mistakes) throw new RequestFailure(reply.mistakes[0]);
  return reply.text;
}

// Returns a URL with the compressed scenario in its fragment. Its passwords are replaced.
async function urlOf(text) {
  const compressed = new Blob([await withoutPasswords(text)]).stream().pipeThrough(new CompressionStream("gzip"));
  const bytes = new Uint8Array(await new Response(compressed).arrayBuffer());
  const code = base64(bytes).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  return `${location.href.split("#")[0]}#s=${code}`;
}

// Decodes the scenario in a link.
async function textFromLink(code) {
  const binary = atob(code.replaceAll("-", "+").replaceAll("_", "/"));
  return gunzip(Uint8Array.from(binary, (char) => char.charCodeAt(0))).text();
}

for (const id of ["undo", "undo-action"]) $(id).addEventListener("click", () => enqueue(undo));
$("save").addEventListener("click", () => {
  const name = (session?.title ?? "").toLowerCase();
  const file = `${name.replace(/[^a-z0-9]+/g, "-").replace(/^-|-$/g, "") || "scenario"}.toml`;
  const address = URL.createObjectURL(new Blob([TEXT.value], { type: "text/plain" }));
  element("a", { href: address, download: file }).click();
  setTimeout(() => URL.revokeObjectURL(address));
  if (TEXT.value === runText) notice("Saved. ", element("code", {}, `sim run ${file}`), " replays it.");
  else notice(`Saved as ${file}.`, TEXT.value === invalidText ? " The scenario has errors, so it does not run yet." : "");
});
// A file is opened as a link, and browsers limit the length of a URL to 2 MB.
const FILE_BYTES_MAX = 1_000_000;
$("open").addEventListener("click", () => $("file").click());
$("file").addEventListener("change", () => {
  const [file] = $("file").files;
  if (!file) return;
  $("file").value = "";
  if (file.size > FILE_BYTES_MAX) return notice(`${file.name} is too large: the playground opens files of up to 1 MB.`);
  openFile(file);
});
async function openFile(file) {
  const address = await file.text().then(urlOf).catch((error) => showLinkFailure(error, () => openFile(file)));
  if (address === location.href) notice(`${file.name} is already open.`);
  else if (address) location.assign(address);
}

function showLinkFailure(error, retry) {
  if (!(error instanceof RequestFailure)) throw error;
  failures.show("action", error, retry);
}

$("share").addEventListener("click", shareScenario);
async function shareScenario() {
  const address = await urlOf(TEXT.value).catch((error) => showLinkFailure(error, shareScenario));
  if (address) await shareLink(address, "It opens this scenario.");
}
TEXT.addEventListener("scroll", () => {
  $("marks").scrollTop = TEXT.scrollTop;
  $("marks").scrollLeft = TEXT.scrollLeft;
});
// Rerun the scenario after a short pause in typing.
let typing;
// The action that the typing belongs to. It lasts until the editor loses the focus.
let typingAction = {};
// True if the current input replaces the whole text, and so begins another scenario.
let isReplaced = false;
TEXT.addEventListener("beforeinput", ({ inputType }) => {
  const isAllSelected = TEXT.selectionEnd - TEXT.selectionStart === TEXT.value.length;
  isReplaced = isAllSelected && inputType.startsWith("insert");
  if (isAllSelected) typingAction = {};
});
TEXT.addEventListener("input", () => {
  if (isReplaced) openEditedText();
  isReplaced = false;
  session?.edit(TEXT.value, typingAction);
  drawUndo();
  showErrors([]);
  clearTimeout(typing);
  typing = setTimeout(() => {
    typing = null;
    publishSession();
    enqueue(() => session && run());
  }, 150);
});
TEXT.addEventListener("blur", () => (typingAction = {}));
