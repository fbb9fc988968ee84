// The layouts of the tour's chapters, for a wide and a tall screen. Cards and tags face outwards,
// which leaves the space between the nodes to the messages.

/** @import { Layouts } from "./types.d.ts" */

/** @type {Layouts} */
export const PAIR = {
  wide: {
    width: 760,
    height: 340,
    radius: 66,
    places: {
      A: { x: 170, y: 190, cards: "above" },
      B: { x: 590, y: 190, cards: "above" },
    },
  },
  tall: {
    width: 380,
    height: 500,
    radius: 54,
    places: {
      A: { x: 190, y: 108, cards: "above" },
      B: { x: 190, y: 362, cards: "below" },
    },
  },
};

/** @type {Layouts} */
export const TRIANGLE = {
  wide: {
    width: 960,
    height: 450,
    radius: 50,
    places: {
      A: { x: 480, y: 88, cards: "right" },
      B: { x: 285, y: 362, cards: "left" },
      C: { x: 675, y: 362, cards: "right" },
    },
  },
  tall: {
    width: 380,
    height: 556,
    radius: 40,
    places: {
      A: { x: 190, y: 172, cards: "above" },
      B: { x: 58, y: 377, cards: "below" },
      C: { x: 322, y: 377, cards: "below" },
    },
  },
};

/** @type {Layouts} */
export const SQUARE = {
  wide: {
    width: 960,
    height: 450,
    radius: 50,
    places: {
      A: { x: 290, y: 88, cards: "left" },
      B: { x: 290, y: 362, cards: "left" },
      C: { x: 670, y: 362, cards: "right" },
      D: { x: 670, y: 88, cards: "right" },
    },
  },
  tall: {
    width: 380,
    height: 556,
    radius: 40,
    places: {
      A: { x: 58, y: 179, cards: "above" },
      B: { x: 58, y: 377, cards: "below" },
      C: { x: 322, y: 377, cards: "below" },
      D: { x: 322, y: 179, cards: "above" },
    },
  },
};

/** @type {Layouts} One of two runs that share the screen. */
export const TWIN = {
  wide: {
    width: 460,
    height: 370,
    radius: 44,
    places: {
      A: { x: 230, y: 62 },
      B: { x: 76, y: 268 },
      C: { x: 230, y: 268 },
      D: { x: 384, y: 268 },
    },
  },
  tall: {
    width: 366,
    height: 262,
    radius: 33,
    places: {
      A: { x: 183, y: 38 },
      B: { x: 60, y: 188 },
      C: { x: 183, y: 188 },
      D: { x: 306, y: 188 },
    },
  },
};

/** @type {Layouts} The first region is for the side of A. */
export const SPLIT = {
  wide: {
    width: 1060,
    height: 450,
    radius: 46,
    places: {
      Client: { x: 118, y: 166 },
      A: { x: 366, y: 166, cards: "below" },
      B: { x: 650, y: 388 },
      C: { x: 890, y: 388 },
      D: { x: 770, y: 166, cards: "right" },
    },
    regions: [
      { areas: [{ x: 0, y: 0, width: 530, height: 450 }], label: { x: 265, y: 24 } },
      { areas: [{ x: 530, y: 0, width: 530, height: 450 }], label: { x: 795, y: 24 } },
    ],
  },
  tall: {
    width: 380,
    height: 556,
    radius: 36,
    places: {
      Client: { x: 98, y: 150 },
      A: { x: 300, y: 150 },
      B: { x: 56, y: 342 },
      C: { x: 56, y: 474 },
      D: { x: 300, y: 424 },
    },
    regions: [
      { areas: [{ x: 0, y: 0, width: 380, height: 244 }], label: { x: 108, y: 22 } },
      { areas: [{ x: 0, y: 244, width: 380, height: 312 }], label: { x: 108, y: 276 } },
    ],
  },
};

/** @type {Layouts} */
export const PAIR_WITH_CLIENT = {
  wide: {
    width: 860,
    height: 450,
    radius: 50,
    places: {
      Client: { x: 430, y: 350 },
      A: { x: 170, y: 150 },
      B: { x: 690, y: 150 },
    },
  },
  tall: {
    width: 380,
    height: 520,
    radius: 42,
    places: {
      Client: { x: 190, y: 410 },
      A: { x: 84, y: 160 },
      B: { x: 296, y: 160 },
    },
  },
};
