// The playground's node menu, which opens when a card is clicked. Dragging from one card to another
// cuts or heals the link between the two nodes.

const MENU = element("div", { class: "menu", role: "group", hidden: "" });
if (HOST.actions) STAGE.append(MENU);

function closeMenu() {
  if (MENU.hidden) return;
  const isInside = MENU.contains(document.activeElement);
  MENU.hidden = true;
  if (isInside) CARDS.get(Number(MENU.dataset.node))?.focus();
}

// Returns the node state that the playground needs in order to build the menu.
function nodeStatus(state, node) {
  const { up, how } = state.nodes[node];
  const cut = MEMBERS.filter((other) => other !== node && (state.isCut(node, other) || state.isCut(other, node)));
  return {
    name: nameOf(node),
    up,
    how,
    cut: cut.map(nameOf),
    others: MEMBERS.filter((other) => other !== node).map(nameOf),
  };
}

function openMenu(node) {
  if (!HOST.actions) return;
  const actions = HOST.actions(nodeStatus(state, node)).map(({ text, title, choices, act }) => {
    if (!choices) {
      const button = element("button", { type: "button", class: "control", title }, text);
      button.addEventListener("click", () => (closeMenu(), act()));
      return button;
    }
    const options = [element("option", { value: "" }, text), ...choices.map((choice) => element("option", {}, choice))];
    const select = element("select", { title, "aria-label": text }, ...options);
    select.addEventListener("change", () => (closeMenu(), act(select.value)));
    return select;
  });
  if (!actions.length) return closeMenu();
  MENU.dataset.node = node;
  MENU.setAttribute("aria-label", `Actions for ${nameOf(node)}`);
  MENU.replaceChildren(...actions);
  MENU.hidden = false;
  MENU.style.left = MENU.style.top = "0";
  const card = CARDS.get(node);
  // In a large cluster, a node found through the search box may not have a card.
  if (!card) {
    MENU.prepend(element("b", {}, nameOf(node)));
    return STAGE.append(MENU);
  }
  // Position the menu below the node's name, or above its card if the stage ends too soon.
  const left = Math.max(0, Math.min(card.offsetLeft, STAGE.clientWidth - MENU.offsetWidth));
  MENU.style.left = `${left}px`;
  const lowest = STAGE.scrollTop + STAGE.clientHeight - MENU.offsetHeight;
  const below = card.offsetTop + Math.min(card.offsetHeight, 2.6 * rem());
  MENU.style.top = `${Math.max(0, below <= lowest ? below : Math.min(lowest, card.offsetTop - MENU.offsetHeight))}px`;
  // Insert the menu after the card so that it is next in the tab order.
  card.after(MENU);
}

STAGE.addEventListener("keydown", (event) => {
  if (event.key !== "Escape" || MENU.hidden) return;
  event.stopPropagation();
  closeMenu();
});
// Use the event path because a redraw may already have detached the clicked element.
STAGE.addEventListener(
  "click",
  (event) => !event.composedPath().some((part) => part.matches?.(".card, .menu")) && closeMenu(),
);

// The card where the current drag started, or null if there is no drag.
let dragStart = null;
const STROKE = svgElement("path", { class: "stroke" });

const cardAt = ({ clientX, clientY }) => document.elementFromPoint(clientX, clientY)?.closest(".card") ?? null;

if (HOST.toggleLink && !IS_DENSE) {
  STAGE.addEventListener("pointerdown", (event) => {
    // On a touch screen, dragging scrolls the page, so links can only be cut through the menu.
    dragStart = event.pointerType === "touch" || event.button ? null : event.target.closest(".card");
  });
  addEventListener(
    "pointermove",
    (event) => {
      if (!dragStart || !event.buttons) return;
      const end = cardAt(event);
      if (end === dragStart) return STROKE.remove();
      const [x, y] = middle(dragStart);
      const stage = STAGE.getBoundingClientRect();
      STROKE.setAttribute("d", `M${x} ${y}L${event.clientX - stage.left} ${event.clientY - stage.top}`);
      ARROWS.append(STROKE);
    },
    { signal: HOST.signal },
  );
  addEventListener(
    "pointerup",
    (event) => {
      const [start, end] = [dragStart, cardAt(event)];
      dragStart = null;
      STROKE.remove();
      if (!start || !end || start === end) return;
      const [first, other] = [start, end].map((card) => Number(card.dataset.node));
      HOST.toggleLink(nameOf(first), nameOf(other), state.isCut(first, other) || state.isCut(other, first));
    },
    { signal: HOST.signal },
  );
}
