// The challenge panel. The engine supplies the cluster, seed, workloads and goal of each challenge.
// This page only supplies the player's steps.

// The current challenge, or null if none is open.
let challenge = null;

// Formats an engine error on one line, with its location and hint.
const errorText = ({ line, message, label, hint }) =>
  [line ? `Line ${line}: ${message}` : message, label && ` (${label})`, hint && `. Hint: ${hint}`].filter(Boolean).join("");

// Opens the challenge that `link` refers to. If `isResumed` is true, the editor already contains
// the player's scenario and is left alone.
async function playChallenge(link, isResumed = false) {
  const details = await ENGINE.ask({ ask: "challenge", link });
  if (details.mistakes) {
    notice(errorText(details.mistakes[0]));
    return false;
  }
  challenge = details;
  const feedback = element("div", { role: "status" });
  const record = `Best so far: ${details.best}. You have ${details.time} and may use these steps:`;
  drawTask({
    kicker: `Challenge ${details.number}`,
    title: details.title,
    body: [
      paragraph(details.task),
      element("p", {}, details.beat ? `The sender solved this in ${details.beat}. ` : "", record),
      element("ul", {}, ...details.tools.map((tool) => element("li", {}, element("code", {}, tool)))),
      feedback,
    ],
    actions: [
      button("Check my solution", () => judgeChallenge(feedback), { class: "primary" }),
      button("Start over", () => begin(challenge.text)),
    ],
  });
  await begin(details.text);
  return true;
}

function closeChallenge() {
  challenge = null;
}

async function judgeChallenge(feedback) {
  feedback.replaceChildren("…");
  const { done, result, moments, why, link, mistakes } = await ENGINE.ask({ ask: "attempt", challenge: challenge.name, text: TEXT.value });
  if (mistakes) return feedback.replaceChildren(...mistakes.map((error) => element("p", {}, errorText(error))));
  if (!done) return feedback.replaceChildren(element("p", {}, `Not yet: ${why}.`));
  const address = `${location.href.split("#")[0]}#challenge=${link}`;
  feedback.replaceChildren(
    element("p", { class: "result" }, result),
    button("Share this result", () => sendChallenge(address)),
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
