// Draws a picture (see picture.js) into an SVG element.

const drawTourStage = (() => {
  // The part of its path that a message covers if it does not arrive.
  const STUCK_AT = 0.88;
  const CUT_AT = 0.5;
  const SIGNS = { ok: "✓", pfail: "?", fail: "✕" };

  function shape(tag, attributes, ...children) {
    const created = document.createElementNS("http://www.w3.org/2000/svg", tag);
    for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value);
    created.append(...children.filter(Boolean));
    return created;
  }
  const group = (name, [x, y], ...children) =>
    shape("g", { class: name, transform: `translate(${x} ${y})` }, ...children);
  const text = (name, x, y, content) => shape("text", { class: name, x, y }, content);
  const box = (x, y, width, height, rx) => shape("rect", { x, y, width, height, rx });

  // Estimates the width of a label, because measuring it would force a layout on every frame.
  const widthOf = (lines) => 18 + 7.6 * Math.max(...lines.map((line) => line.length));

  function label(name, centre, lines, width = widthOf(lines)) {
    const height = 8 + 17 * lines.length;
    const rows = lines.map((line, row) => text(row ? "second" : "", 0, 17 * (row - (lines.length - 1) / 2), line));
    return group(`label ${name}`, centre, box(-width / 2, -height / 2, width, height, 12), ...rows);
  }

  // Draws a seat for each master, with an outline around as many seats as make a quorum.
  function meter(count) {
    const { label: title, members, masters, quorum } = count;
    const seats = Array.from({ length: masters }, (_, seat) => {
      const isTaken = seat < members.length;
      const name = isTaken && text("", 0, 0, tourName(members[seat]));
      const x = 94 + 31 * seat + (seat < quorum ? 0 : 5);
      return group(`seat ${isTaken ? "taken" : ""}`, [x, 55], shape("circle", { r: 12 }), name);
    });
    const isReached = members.length >= quorum;
    return group(
      `meter ${title.toLowerCase()} ${isReached ? "reached" : ""}`,
      [0, 0],
      text("start", 12, 55, title),
      box(78, 39, 31 * quorum + 1, 32, 16),
      ...seats,
      text("start count", 12, 84, tourCount(count)),
    );
  }

  const heightOf = ({ meter, note }) => TOUR_CARD[meter ? "meter" : note ? "note" : "line"];

  function opinionCard(node, opinion, top) {
    return group(
      "opinion",
      [0, top],
      box(0, 0, TOUR_CARD.width, heightOf(opinion), 14),
      text("start", 12, 20, `${tourName(node)} thinks ${tourName(opinion.about)} is`),
      label(`flag ${opinion.flag}`, [142, 20], [`${SIGNS[opinion.flag]} ${TOUR_FLAGS[opinion.flag]}`], 72),
      opinion.note && text("start note", 12, 46, opinion.note),
      opinion.meter && meter(opinion.meter),
    );
  }

  function cards(layout, { node, process, hasTruth, data, opinion }) {
    const truth = hasTruth && `Truth: ${tourName(node)} ${TOUR_TRUTHS[process]}`;
    const top = truth ? 30 : 0;
    // A timer's note comes and goes with every ping, and must not move the card.
    const height = top + (opinion ? heightOf({ ...opinion, note: opinion.hasTimer || opinion.note }) : 0);
    return group(
      "cards",
      tourCardCorner(layout, node, height, Boolean(data)),
      truth && label("truth", [TOUR_CARD.width / 2, 13], [truth], 170),
      opinion && opinionCard(node, opinion, top),
    );
  }

  function briefOpinion({ radius, places }, { node, opinion }) {
    if (!opinion) return null;
    const { flag, about } = opinion;
    const [x, y] = places[node];
    return label(`flag ${flag}`, [x, y + radius + 26], [`${SIGNS[flag]} ${tourName(about)} is ${TOUR_FLAGS[flag]}`]);
  }

  function slots({ size, radius, places }, { node, data, epoch, isContested }) {
    const [x, y] = places[node];
    // On a phone, two long slot ranges with their epochs do not fit in one row.
    const hasRange = !epoch || isContested;
    const [width, extra] = [hasRange ? widthOf([data]) - 6 : 0, epoch ? 74 : 0];
    const left = Math.max(1, Math.min(x - (width + extra) / 2, size[0] - width - extra - 1));
    return group(
      "holdings",
      [left, y + (y < size[1] / 2 ? -radius - 22 : radius + 22)],
      hasRange && label(`data ${isContested ? "contested" : ""}`, [width / 2, 0], [data], width),
      epoch && label("epoch", [width + 39, 0], [`epoch ${epoch}`], 70),
    );
  }

  function ring(radius, { timer }) {
    const arc = { "r": radius + 6, "pathLength": 1, "transform": "rotate(-90)", "stroke-dasharray": `${timer} 1` };
    return shape("g", { class: "timer" }, shape("circle", { r: radius + 6 }), shape("circle", arc));
  }

  function drawNode(layout, shown, { target, isTwin }) {
    const { radius, places } = layout;
    const { node, process, role, opinion } = shown;
    const word = process === "running" ? role : process;
    const letter = text("name", 0, word ? -0.2 * radius : 0, tourName(node));
    letter.setAttribute("font-size", 0.78 * radius);
    const body = group(
      `body ${node === target ? "target" : ""}`,
      places[node],
      node === target && shape("circle", { class: "halo", r: radius + 7 }),
      opinion?.timer !== undefined && ring(radius, opinion),
      shape("circle", { class: "disc", r: radius }),
      letter,
      word && text("word", 0, 0.42 * radius, word),
    );
    const attributes = { "class": `node ${process} ${role || ""}`, "data-node": node };
    const opinions = (isTwin ? briefOpinion : cards)(layout, shown);
    return shape("g", attributes, body, shown.data && slots(layout, shown), opinions);
  }

  function drawLink(layout, from, to, isCut) {
    const [[x1, y1], [x2, y2]] = [layout.places[from], layout.places[to]];
    const line = shape("line", { class: isCut ? "link broken" : "link", x1, y1, x2, y2 });
    return shape("g", {}, line, isCut && label("cut", [(x1 + x2) / 2, (y1 + y2) / 2], ["cut"]));
  }

  // Returns the transform that puts an arrowhead on a path.
  function heading(path, fraction) {
    const [[x, y], [nextX, nextY]] = [path(fraction), path(fraction + 0.01)];
    return `translate(${x} ${y}) rotate(${(Math.atan2(nextY - y, nextX - x) * 180) / Math.PI})`;
  }

  function drawMessage(layout, { cuts }, message, isTwin) {
    const { kind, from, to, delivered, isStuck, isTwoWay, progress, tone, lines } = message;
    const isCut = cuts.some((ends) => ends.includes(from) && ends.includes(to));
    const reach = isStuck ? (isCut ? CUT_AT : STUCK_AT) : 1;
    if (!lines) {
      const transform = heading(tourPath(layout, from, to, 7), progress * reach);
      const opacity = isStuck ? 1 - progress ** 3 : 1;
      const title = shape("title", {}, `${kind} from ${tourName(from)} to ${tourName(to)}`);
      return shape("path", { class: "traffic", d: "M6 0L-5 -5L-2 0L-5 5Z", transform, opacity }, title);
    }
    const path = tourPath(layout, from, to, isTwoWay ? (isCut ? 66 : 40) : 0);
    const end = progress * (isStuck && !isTwin ? STUCK_AT : 1);
    const points = Array.from({ length: 17 }, (_, index) => path((end * index) / 16));
    // The label travels with the arrow, and then settles where it does not cover the arrowhead.
    const place = path(Math.min(isStuck ? 0.4 : 0.46, 0.7 * end));
    const names = { "data-kind": kind, "data-from": from, "data-to": to, "data-delivered": isStuck ? "" : delivered };
    return shape(
      "g",
      { class: `message ${tone} ${isStuck ? "stuck" : ""}`, ...names },
      shape("polyline", { points: points.join(" ") }),
      shape("path", { d: "M2 0L-11 -7V7Z", transform: heading(path, end) }),
      label(tone, place, isTwin ? lines.slice(0, 1) : lines),
    );
  }

  // `target` is the node that can be clicked. `isTwin` is true if two runs are side by side.
  return (svg, picture, { isTall, isTwin, target }) => {
    const { nodes, cuts, messages } = picture;
    const layout = TOUR_LAYOUTS[isTall ? "tall" : "wide"][isTwin ? "twin" : nodes.length];
    const pairs = nodes.flatMap((_, from) => nodes.slice(from + 1).map(({ node }) => [from, node]));
    const isCut = (pair) => cuts.some((cut) => `${cut}` === `${pair}`);
    const drawn = (isLabelled) =>
      messages
        .filter(({ lines, from, to }) => Boolean(lines) === isLabelled && (!isTwin || !from || !to))
        .map((message) => drawMessage(layout, picture, message, isTwin));
    svg.setAttribute("viewBox", `0 0 ${layout.size.join(" ")}`);
    svg.replaceChildren(
      ...pairs.filter(([from]) => !isTwin || !from).map((pair) => drawLink(layout, ...pair, isCut(pair))),
      ...drawn(false),
      ...nodes.map((node) => drawNode(layout, node, { target, isTwin })),
      ...drawn(true),
    );
  };
})();
