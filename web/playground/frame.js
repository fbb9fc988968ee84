// The parts of the playground around the cluster: the notice, the task panel and the tools drawer.

// Returns true if the side panel is below the cluster or short, so that space is scarce.
const isCompact = () => matchMedia("(max-width: 560px), (orientation: portrait), (max-height: 560px)").matches;

// Shows a message under the header, or hides it if there are no arguments.
function notice(...children) {
  $("notice").firstElementChild.replaceChildren(...children);
  $("notice").hidden = !children.length;
}
$("dismiss").addEventListener("click", () => notice());

// Fills the side panel. `body` scrolls if it has to, while `actions` stay visible.
function drawTask({ kicker, title, stages = [], body, actions = [] }) {
  const hadFocus = $("task").contains(document.activeElement);
  $("kind").textContent = kicker;
  $("title").textContent = $("task-title").textContent = title;
  $("task").dataset.kind = kicker;
  $("task").classList.toggle("staged", stages.length > 0);
  $("stages").replaceChildren(...stages);
  $("task-body").replaceChildren(...body);
  $("task-body").scrollTop = 0;
  $("task-actions").replaceChildren(...actions);
  // The focused button has been replaced, so keyboard users would otherwise lose their place.
  if (hadFocus) ($("task").querySelector(".primary") ?? $("task-body")).focus({ preventScroll: true });
}

// Shows one of the tools in place of the task and the terminal, or none if `name` is null.
function showTool(name) {
  $("drawer").hidden = !name;
  $("side").hidden = Boolean(name);
  $("tools").setAttribute("aria-expanded", Boolean(name));
  for (const tab of $("drawer").querySelectorAll("[aria-controls]")) {
    const panel = $(tab.getAttribute("aria-controls"));
    panel.hidden = panel.id !== name;
    tab.setAttribute("aria-pressed", !panel.hidden);
  }
}

function closeTools() {
  showTool(null);
  $("tools").focus();
}

$("tools").addEventListener("click", () => showTool($("drawer").hidden ? "script" : null));
$("close-tools").addEventListener("click", closeTools);
$("drawer").addEventListener("keydown", ({ key }) => key === "Escape" && closeTools());
for (const tab of $("drawer").querySelectorAll("[aria-controls]")) {
  tab.addEventListener("click", () => showTool(tab.getAttribute("aria-controls")));
}

// Safari keeps the page's height when the on-screen keyboard opens, and scrolls the page instead.
// Shrinking the frame to the visible area keeps the nodes in view.
window.visualViewport?.addEventListener("resize", () => {
  const isCovered = visualViewport.scale === 1 && visualViewport.height < innerHeight - 1;
  $("playground-screen").style.height = isCovered ? `${visualViewport.height}px` : "";
  if (isCovered && !$("playground-screen").hidden) scrollTo(0, 0);
});
