// Looks up the recorded service of each shard, and draws the outcome of the run.

// The stage columns. Each one holds a master and its replicas, based on their initial roles.
const COLUMNS = (() => {
  const masterOf = (node) => RUN.opening.nodes[node].master;
  const masters = MEMBERS.filter((node) => masterOf(node) === null);
  return masters.map((master) => [master, ...MEMBERS.filter((node) => masterOf(node) === master)]);
})();

/** @type {(is: string | null) => boolean} */
const isOutage = (is) => ["writes-held", "writes-refused", "down"].includes(is);

/**
 * Returns the contents of a column's banner. If the record has no state for the column, `is` is
 * null and `runs` has the slots that its running masters claim.
 * @param {State} state
 * @param {number[]} column
 * @returns {{ is: string | null, label: string, runs: number[][] }}
 */
function bannerOf(state, column) {
  const recorded = state.service.shards[column[0]];
  if (recorded) return recorded;

  const masters = column.filter((node) => state.nodes[node].up && state.isMaster(node));
  const claims = masters.flatMap((node) => state.ownSlots(node));
  return { is: null, label: "", runs: claims.length ? new SlotMap().with(claims, 0).of(0) : [] };
}

function drawOutcome() {
  const { summary, details } = RUN.outcome;
  const heading = [element("b", {}, "Outcome"), " ", summary];
  if (!details.length) {
    part("outcome").replaceChildren(...heading);
    return;
  }

  const items = element("ul", { tabindex: 0 }, ...details.map((text) => element("li", {}, text)));
  const box = element("details", {}, element("summary", {}, ...heading), items);
  // In a smaller window, the list covers the picture.
  box.open = DATA.length === 1 && !HOST.moved && matchMedia("(min-width: 820px) and (min-height: 760px)").matches;
  // The stage changes its height, and its arrows have to follow.
  box.firstChild.addEventListener("click", () => requestAnimationFrame(redraw));
  part("outcome").replaceChildren(box);
}
