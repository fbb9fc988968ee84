// The positions of the nodes in the tour's picture, in SVG units.
//
// Each place is [x, y, side], where `side` is the side of the node that has its cards. Cards and
// slots face outwards, which leaves the space between the nodes to the messages. In the `twin`
// layout, two runs share the screen, and a single label replaces the cards.

const TOUR_CARD = { width: 186, line: 40, note: 62, meter: 98 };

const TOUR_LAYOUTS = {
  wide: {
    2: { size: [760, 340], radius: 66, places: [[170, 190, "above"], [590, 190, "above"]] },
    3: { size: [960, 450], radius: 50, places: [[480, 86, "right"], [285, 364, "left"], [675, 364, "right"]] },
    4: {
      size: [960, 450],
      radius: 50,
      places: [[290, 86, "left"], [290, 364, "left"], [670, 364, "right"], [670, 86, "right"]],
    },
    twin: { size: [460, 370], radius: 44, places: [[230, 62], [76, 268], [230, 268], [384, 268]] },
  },
  tall: {
    2: { size: [380, 500], radius: 54, places: [[190, 108, "above"], [190, 364, "below"]] },
    3: { size: [380, 556], radius: 40, places: [[190, 170, "above"], [58, 380, "below"], [322, 380, "below"]] },
    4: {
      size: [380, 556],
      radius: 40,
      places: [[58, 176, "above"], [58, 380, "below"], [322, 380, "below"], [322, 176, "above"]],
    },
    twin: { size: [366, 262], radius: 33, places: [[183, 38], [60, 188], [183, 188], [306, 188]] },
  },
};

// Returns the top left corner of a stack of cards that belongs to a node.
function tourCardCorner({ size, radius, places }, node, height, hasSlots) {
  const [x, y, side] = places[node];
  const { width } = TOUR_CARD;
  const gap = radius + (hasSlots && ["above", "below"].includes(side) ? 37 : 20);
  const left = { left: x - gap - width, right: x + gap }[side] ?? x - width / 2;
  const top = { above: y - gap - height, below: y + gap }[side] ?? y - height / 2;
  return [Math.max(1, Math.min(left, size[0] - width - 1)), top];
}

// Returns a function that maps 0..1 to a point on the path between two nodes. The two directions of
// a link bend to opposite sides by `bend`.
function tourPath({ radius, places }, from, to, bend) {
  const [[x0, y0], [x1, y1]] = [places[from], places[to]];
  const length = Math.hypot(x1 - x0, y1 - y0);
  const [dx, dy] = [(x1 - x0) / length, (y1 - y0) / length];
  const margin = radius + 10;
  return (fraction) => {
    const along = margin + fraction * (length - 2 * margin);
    const across = bend * (0.3 + 2.8 * fraction * (1 - fraction));
    return [x0 + dx * along + dy * across, y0 + dy * along - dx * across];
  };
}
