// The side panel, which shows the log or the CLUSTER NODES output of one node.

const PANEL = part("panel");
const NODE_SELECT = part("node-select");
// The maximum number of log lines shown. A real server's crash report needs more room.
const LINES_MAX = RUN.real ? 1000 : 200;

NODE_SELECT.append(
  element("option", { value: "" }, "auto"),
  ...MEMBERS.map((node) => element("option", { value: node }, nameOf(node))),
);

const NAMES = new Map(RUN.nodes.map(({ id, name }) => [id, name]));
// Replaces node IDs with node names, which are easier to tell apart.
const readable = (text) => text.replace(/\b[0-9a-f]{40}\b/g, (id) => NAMES.get(id) ?? `${id.slice(0, 8)}…`);

// Returns the node's log so far, highlighting the lines written during the current step.
function logOf(state, node, step) {
  // Several steps can share a timestamp. The lines with that timestamp wait for the node's last
  // one.
  const isPending = EVENTS.slice(state.applied, countAt(state.time)).some((event) => event.node === node);
  const isWritten = (at) => at < state.time || (at === state.time && !isPending);
  const lines = RUN.log.filter(([at, owner]) => owner === node && isWritten(at)).slice(-LINES_MAX);
  if (!lines.length)
    return [
      `${nameOf(node)} has not logged anything yet. This is its CLUSTER NODES output:\n\n`,
      ...clusterNodes(state, node),
    ];
  const isOfStep = (at) => step && at >= step.events[0].at && at <= step.at;
  return lines.map(([at, , level, text]) => {
    const line = element("div", isOfStep(at) ? { class: "now" } : {}, `${clockAt(at)} ${level} ${readable(text)}`);
    return line;
  });
}

// Returns an abridged CLUSTER NODES listing, with shortened IDs and without ping times.
function clusterNodes(state, node) {
  const nodeState = state.nodes[node];
  if (!nodeState.up) return ["Could not connect: the node is not responding."];
  const flags = { suspect: ",fail?", fail: ",fail" };
  const lines = MEMBERS.filter((about) => nodeState.peers.of(about).known).map((about) => {
    const { master, epoch, health } = nodeState.peers.of(about);
    const role = `${about === node ? "myself," : ""}${master === null ? "master" : "slave"}${flags[health] ?? ""}`;
    const slots = nodeState.slots.of(about).map(([first, last]) => (first === last ? first : `${first}-${last}`));
    const id = (of) => RUN.nodes[of].id.slice(0, 8);
    return element(
      "div",
      {},
      [id(about), RUN.nodes[about].address, role, master === null ? "-" : id(master), epoch, ...slots].join(" "),
    );
  });
  const others = CLUSTER.length - MEMBERS.length;
  return others ? [...lines, `and ${others} more nodes that are not shown on this page`] : lines;
}

function drawPanel(state, step) {
  const node = chosen ?? STEPS[stepAt(state.applied)]?.nodes.find((acting) => MEMBERS.includes(acting)) ?? MEMBERS[0];
  if (node === undefined) return;
  const isLog = BOX.querySelector("[name=panel]:checked").value === "log";
  NODE_SELECT.value = chosen ?? "";
  NODE_SELECT.options[0].textContent = `auto: ${nameOf(node)}`;
  PANEL.replaceChildren(...(isLog ? logOf(state, node, step) : clusterNodes(state, node)));
  PANEL.scrollTop = isLog ? PANEL.scrollHeight : 0;
}

// Selects the node shown in the panel. If `node` is null, the panel shows whichever node is active
// in the current step.
function choose(node) {
  chosen = node;
  HOST.chosen?.(node === null ? null : nameOf(node));
  redraw();
}

// Opens or closes the secondary views. The choice is kept on the body, where it survives a new run.
function showDetails(isOpen) {
  document.body.classList.toggle("detailed", isOpen && !IS_SIDE_BY_SIDE);
  part("more").setAttribute("aria-expanded", isOpen);
  drawTimelines();
  redraw();
}

const isDetailed = () => document.body.classList.contains("detailed");
part("more").setAttribute("aria-expanded", isDetailed());
part("more").addEventListener("click", () => showDetails(!isDetailed()));

// The search box for large clusters. It also matches suffixes, so `42` finds 7042.
const FIND = part("find");
part("search").hidden = !IS_GROUPED;
part("panel-head").addEventListener("submit", (event) => event.preventDefault());
FIND.addEventListener("input", () => {
  const wanted = FIND.value.trim();
  const found =
    wanted &&
    (MEMBERS.find((node) => nameOf(node) === wanted) ?? MEMBERS.find((node) => nameOf(node).endsWith(wanted)));
  FIND.setAttribute("aria-invalid", Boolean(wanted) && found === undefined);
  if (typeof found !== "number") return;
  choose(found);
  // On a small screen, the search box is on top of the stage and would hide the menu.
  if (HOST.actions && getComputedStyle(BOX.querySelector("aside")).display !== "contents") showDetails(false);
  openMenu(found);
});

NODE_SELECT.addEventListener("change", () => choose(NODE_SELECT.value === "" ? null : Number(NODE_SELECT.value)));
BOX.querySelectorAll("[name=panel]").forEach((choice) => choice.addEventListener("change", redraw));
