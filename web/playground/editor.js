// The scenario editor, with undo, saving, opening and sharing. The scenario text is the
// playground's only source of truth.

const TEXT = $("text");
// The undo stack.
const HISTORY = [];
// The height of the undo stack when the current scenario was loaded.
let undoStart = 0;

function markUndoStart() {
  undoStart = HISTORY.length;
}

// The Undo button in the playback bar stops at the start of the scenario. The one in the editor
// goes further back, so that loading a scenario never loses the previous one.
function drawUndo() {
  undoStart = Math.min(undoStart, HISTORY.length);
  $("undo-action").hidden = HISTORY.length === undoStart;
  $("undo").disabled = HISTORY.length === (isLocked() ? undoStart : 0);
}

// Replaces the scenario text and pushes the old text onto the undo stack.
function replaceText(text) {
  if (text === TEXT.value) return;
  if (TEXT.value) HISTORY.push(TEXT.value);
  TEXT.value = text;
}

function undo() {
  if (!HISTORY.length) return false;
  TEXT.value = HISTORY.pop();
  return run();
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

// Returns a URL with the compressed scenario in its fragment.
async function urlOf(text) {
  const compressed = new Blob([text]).stream().pipeThrough(new CompressionStream("gzip"));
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
  const name = (/^title\s*=\s*"([^"]*)"/m.exec(TEXT.value)?.[1] ?? "scenario").toLowerCase();
  const file = `${name.replace(/[^a-z0-9]+/g, "-").replace(/^-|-$/g, "") || "scenario"}.toml`;
  const address = URL.createObjectURL(new Blob([TEXT.value], { type: "text/plain" }));
  element("a", { href: address, download: file }).click();
  setTimeout(() => URL.revokeObjectURL(address));
  notice("Saved. ", element("code", {}, `sim run ${file}`), " replays it.");
});
// A file is opened as a link, and browsers limit the length of a URL to 2 MB.
const FILE_BYTES_MAX = 1_000_000;
$("open").addEventListener("click", () => $("file").click());
$("file").addEventListener("change", async () => {
  const [file] = $("file").files;
  if (!file) return;
  $("file").value = "";
  if (file.size > FILE_BYTES_MAX) return notice(`${file.name} is too large: the playground opens files of up to 1 MB.`);
  const address = await urlOf(await file.text());
  if (address === location.href) reopenPlayground();
  else location.assign(address);
});
$("share").addEventListener("click", async () => {
  const address = await urlOf(TEXT.value);
  const field = element("input", { readonly: "", value: address, "aria-label": "Link" });
  notice("Link to this scenario: ", field);
  field.select();
  navigator.clipboard?.writeText(address).catch(() => {});
});
TEXT.addEventListener("scroll", () => {
  $("marks").scrollTop = TEXT.scrollTop;
  $("marks").scrollLeft = TEXT.scrollLeft;
});
// Rerun the scenario after a short pause in typing.
let typing;
let before = null;
// True if the input since the last run has replaced the whole text, and so begins another scenario.
let isReplaced = false;
TEXT.addEventListener("beforeinput", ({ inputType }) => {
  isReplaced ||= inputType.startsWith("insert") && TEXT.selectionEnd - TEXT.selectionStart === TEXT.value.length;
});
TEXT.addEventListener("input", () => {
  if (before !== null && !typing) HISTORY.push(before);
  drawUndo();
  showErrors([]);
  clearTimeout(typing);
  typing = setTimeout(() => {
    typing = null;
    before = TEXT.value;
    if (isReplaced) openEditedText();
    else run();
    isReplaced = false;
  }, 150);
});
TEXT.addEventListener("focus", () => (before = TEXT.value));
