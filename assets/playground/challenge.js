// The challenge panel. The engine supplies the cluster, seed, workloads and goal of each challenge.
// This page only supplies the player's steps.

// The current challenge, or null if none is open.
let challenge = null;

const CHALLENGE = $("challenge");
const CHALLENGE_HASH = /^#challenge=(.*)$/;

const challengeButton = (text, act) => {
  const created = element("button", { type: "button" }, text);
  created.addEventListener("click", act);
  return created;
};

// Formats an engine error on one line, with its location and hint.
const errorText = ({ line, message, label, hint }) =>
  [line ? `Line ${line}: ${message}` : message, label && ` (${label})`, hint && `. Hint: ${hint}`].filter(Boolean).join("");

// Shows the challenge picker.
async function showChallengePicker() {
  const { challenges } = await ENGINE.ask({ ask: "challenges" });
  const choice = element("select", { "aria-label": "Challenge" }, ...challenges.map(({ name, line }, at) => element("option", { value: name }, `${at + 1}. ${line}`)));
  // Preselect the second challenge, because it is more interesting than the introductory one.
  choice.selectedIndex = 1;
  document.querySelector("main").before(CHALLENGE);
  CHALLENGE.className = "";
  CHALLENGE.replaceChildren(element("b", {}, "Challenge: "), choice, " ", challengeButton("Play", () => playChallenge(`1.${choice.value}`)));
  CHALLENGE.hidden = false;
}

// Opens the challenge that `link` refers to. If `isResumed` is true, the editor already contains
// the player's scenario and is left alone.
async function playChallenge(link, isResumed = false) {
  const details = await ENGINE.ask({ ask: "challenge", link });
  if (details.mistakes) {
    notice(errorText(details.mistakes[0]));
    return showChallengePicker();
  }
  challenge = details;
  closeLesson();
  history.replaceState(null, "", `#challenge=${link}`);
  const feedback = element("div", { "role": "status", "class": "verdict" });
  // Move the panel to the sidebar so that it takes no space from the viewer.
  $("lesson").before(CHALLENGE);
  CHALLENGE.className = "played";
  CHALLENGE.replaceChildren(
    element("h2", {}, details.title),
    element("p", {}, ...prose(details.task)),
    element("p", {}, details.beat ? `The sender solved this in ${details.beat}. ` : "", `Best so far: ${details.best}. You have ${details.time} and may use these steps:`),
    element("ul", {}, ...details.tools.map((tool) => element("li", {}, element("code", {}, tool)))),
    challengeButton("Check my solution", () => judgeChallenge(feedback)),
    " ",
    challengeButton("Start over", () => begin(challenge.text)),
    " ",
    challengeButton("Other challenges", leaveChallenge),
    feedback,
  );
  CHALLENGE.hidden = false;
  showTask();
  if (!isResumed) await begin(details.text);
}

async function leaveChallenge() {
  challenge = null;
  history.replaceState(null, "", "#playground");
  await showChallengePicker();
}

async function judgeChallenge(feedback) {
  feedback.replaceChildren("…");
  const { done, result, moments, why, link, mistakes } = await ENGINE.ask({ ask: "attempt", challenge: challenge.name, text: TEXT.value });
  if (mistakes) return feedback.replaceChildren(...mistakes.map((error) => element("p", {}, errorText(error))));
  if (!done) return feedback.replaceChildren(element("p", {}, `Not yet: ${why}.`));
  const address = `${location.href.split("#")[0]}#challenge=${link}`;
  feedback.replaceChildren(
    element("p", { class: "result" }, result),
    challengeButton("Share this result", () => sendChallenge(address)),
    element("ol", {}, ...moments.map(([at, text]) => element("li", {}, `${(at / 1e6).toFixed(1)} s: ${text}`))),
    element("p", {}, ...prose(why)),
  );
  feedback.scrollIntoView({ block: "nearest" });
}

// Copies the link to the clipboard. The link is also displayed in case clipboard access is denied.
async function sendChallenge(address) {
  const isCopied = await navigator.clipboard?.writeText(address).then(() => true, () => false);
  const field = element("input", { readonly: "", value: address, "aria-label": "Link" });
  const isFile = location.protocol === "file:" ? " This page is a local file, so you need to send the file as well." : "";
  notice(isCopied ? "Link copied. " : "Copy this link: ", field, isFile);
  field.select();
}

// Opens the challenge in the URL, or shows the picker. Called once, after the initial scenario has
// loaded.
async function openChallenges() {
  const link = CHALLENGE_HASH.exec(location.hash)?.[1];
  if (link === undefined) return showChallengePicker();
  return playChallenge(decodeURIComponent(link), savedSession() !== null);
}
