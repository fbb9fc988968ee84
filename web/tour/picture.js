// Computes the contents of the picture at one moment of a run. The drawing and the text description
// are both made from this result.
//
// A step's `show` has these keys:
//
// - `opinions`, `timers`, `reports`, `quorums`, `votes` and `epochs` list the nodes that display
//   that part. Opinions are about A, except for A's own, which is about B.
// - `roles`, `slots`, `truth` and `traffic` (the messages without a label) are on or off.
// - `gossip` adds failure reports to the labels of messages, and `claims` adds epochs.
// - `hidden` is a node whose state the student has to guess.

const TOUR_FLAGS = { ok: "ok", pfail: "PFAIL", fail: "FAIL" };
const TOUR_TRUTHS = { running: "is running", crashed: "has crashed", frozen: "is frozen", hidden: "is hidden" };
const tourNames = (nodes) => nodes.map(tourName).join(" and ");

const tourCount = ({ members, masters, quorum }) =>
  `${members.length} of ${masters}, quorum ${members.length < quorum ? `is ${quorum}` : "reached"}`;

function tourOpinion(run, node, at, show) {
  const has = (part) => show[part]?.includes(node);
  const { flags, votes, reporters } = run.state(node, at);
  const about = node === 0 ? 1 : 0;
  const senders = reporters[about].filter((reporter) => reporter !== node);
  const opinion = { about, flag: flags[about], hasTimer: has("timers") };
  const waited = has("timers") && opinion.flag !== "fail" ? run.waited(node, about, at) : null;
  if (waited !== null) opinion.timer = Math.min(1, waited / run.timeout);
  if (has("quorums") || has("votes")) {
    const members = has("votes") ? votes : run.reporters(node, about, at);
    opinion.meter = { label: has("votes") ? "Votes" : "Reports", members, ...run.majority(node, at) };
  } else if (has("reports") && senders.length) {
    opinion.note = `has a report from ${tourNames(senders)}`;
  } else if (waited !== null) {
    const [time, limit] = [(waited / 1e6).toFixed(1), tourSeconds(run.timeout)];
    opinion.note = opinion.flag === "ok" ? `timer: ${time} s of ${limit}` : `no pong within ${limit}`;
  }
  return opinion;
}

function tourNode(run, node, at, show) {
  const { process, master, slots, epoch } = run.state(node, at);
  if (show.hidden === node) return { node, process: "hidden", hasTruth: true };
  const isRunning = process === "running";
  const held = master === null ? slots : run.state(master, at).slots;
  return {
    node,
    process,
    hasTruth: show.truth && node === 0,
    role: show.roles && (master === null ? "master" : "replica"),
    data: show.slots && `${master === null ? "slots" : "copy of"} ${tourSlots(held)}`,
    // The data of A and its replica is highlighted, because only this data changes its master.
    isContested: held[0]?.[0] === 0,
    epoch: show.epochs?.includes(node) && master === null ? epoch : null,
    opinion: isRunning && show.opinions?.includes(node) ? tourOpinion(run, node, at, show) : null,
  };
}

// Returns the colour and the lines of a message's label.
function tourLabel(run, message, at, show) {
  const { kind, from, to, failing, epoch } = message;
  if (kind === "fail") return { tone: "fail", lines: [`${tourNames(failing)} is FAIL`] };
  if (kind === "auth-req") return { tone: "vote", lines: [`vote for ${tourName(from)}?`] };
  if (kind === "auth-ack") return { tone: "vote", lines: [`✓ vote for ${tourName(to)}`] };
  if (show.claims) return { tone: "vote", lines: [kind, `my epoch is ${epoch}`] };
  if (run.isStuck(message)) return { tone: "plain", lines: at >= run.landing(message) ? [kind, "no reply"] : [kind] };
  if (!show.gossip || !failing.length) return { tone: "plain", lines: [kind] };
  return { tone: "pfail", lines: [`${kind} + gossip`, `I suspect ${tourNames(failing)}`] };
}

function tourPicture(run, at, show, labelled = []) {
  const messages = run.messages.flatMap((message) => {
    const { kind, from, to, sent, delivered } = message;
    const isStuck = run.isStuck(message);
    const progress = (at - sent) / (run.landing(message) - sent);
    if (progress < 0) return [];
    if (labelled.includes(message)) {
      const isTwoWay = labelled.some((other) => other.from === to && other.to === from);
      const label = tourLabel(run, message, at, show);
      return [{ ...message, isStuck, isTwoWay, progress: Math.min(1, progress), ...label }];
    }
    if (!show.traffic) return [];
    if (progress < 1) return [{ kind, from, to, isStuck, progress }];
    // A message that was held up by a fault travels again just before it is delivered.
    const isReleased = isStuck && at < delivered && delivered - at < run.latency;
    return isReleased ? [{ kind, from, to, progress: 1 - (delivered - at) / run.latency }] : [];
  });
  return {
    nodes: run.nodes.map((_, node) => tourNode(run, node, at, show)),
    cuts: run.cuts.filter(([since, from, to]) => since <= at && from < to).map(([, ...ends]) => ends),
    messages,
  };
}

// Returns the picture as text for screen readers.
function tourDescription({ nodes, cuts, messages }) {
  const ofNode = ({ node, process, role, data, epoch, opinion }) => {
    const name = tourName(node);
    const details = [role, data, epoch && `epoch ${epoch}`].filter(Boolean).join(", ");
    const truth = `${name} ${TOUR_TRUTHS[process]}${details && ` (${details})`}.`;
    if (!opinion) return truth;
    const { about, flag, note, meter } = opinion;
    const belief = `${name} thinks ${tourName(about)} is ${TOUR_FLAGS[flag]}`;
    const count = meter && `${meter.label}: ${tourCount(meter)}.`;
    return [truth, `${belief}${note ? ` (${note})` : ""}.`, count].filter(Boolean).join(" ");
  };
  const ofMessage = ({ from, to, lines }) => `Message from ${tourName(from)} to ${tourName(to)}: ${lines.join(", ")}.`;
  return [
    ...nodes.map(ofNode),
    ...cuts.map((ends) => `The link between ${tourNames(ends)} is cut.`),
    ...messages.filter(({ lines }) => lines).map(ofMessage),
  ].join(" ");
}
