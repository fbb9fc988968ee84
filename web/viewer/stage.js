// Draws the picture in the most detailed form that is legible, and lets the user select nodes and drag between them.

import { arrange } from "#web/picture/arrange.js";
import { MARKS, describeCard, drawCall, drawCard, drawMark } from "#web/picture/cards.js";
import { drawPicture } from "#web/picture/draw.js";
import { routeCall, routeLines } from "#web/picture/routes.js";
import { line, shape } from "#web/picture/shapes.js";
import { element, find, isPresentation, part } from "#web/viewer/dom.js";
import { nodeState } from "#web/viewer/node-status.js";
import { nodeLabels, sceneOf, timerOf } from "#web/viewer/scene.js";
import { shardsOf } from "#web/viewer/sides.js";
import { Traffic } from "#web/viewer/traffic.js";

/** @import { Arrangement, Options, Scene } from "../picture/arrange.js" */
/** @import { Size } from "../picture/types.d.ts" */
/** @import { BusMessage } from "./format.d.ts" */
/** @import { Run } from "./run.js" */
/** @import { Focus, Form } from "./scene.js" */
/** @import { State } from "./state.js" */

/**
 * The forms, with the units that each needs for a shard, for a replica and vertically. At `scaleMin`, a port
 * number on a disc is still 11 pixels high.
 * @type {(Form & { shard: number, replica: number, height: number, scaleMin: number })[]}
 */
const FORMS = [
  { name: "full", radius: 37, shard: 165, replica: 120, height: 490, scaleMin: 0.78 },
  { name: "brief", radius: 30, shard: 120, replica: 80, height: 330, scaleMin: 0.64 },
  { name: "compact", radius: 23, shard: 110, replica: 62, height: 240, scaleMin: 0.64 },
  { name: "dense", radius: 23, shard: 0, replica: 0, height: 240, scaleMin: 0 },
];
/** A large screen is further from the eye than a phone. */
const ROOMY_SCALE_MIN = 0.8;
/** The size of a stage that has no layout, for example in a hidden frame. */
const DEFAULT_SIZE = { width: 1200, height: 520 };

/**
 * Replaces the card of the meter with a tag at the node that counts.
 * @param {Scene} scene
 */
function foldMeter(scene) {
  const node = scene.picture.nodes.find(({ name }) => name === scene.meter?.node);
  if (scene.meter && node?.badges) {
    const { label, members, quorum } = scene.meter.meter;
    node.badges = node.badges.filter(({ tone }) => tone !== "vote");
    node.badges.push({
      tone: label === "Votes" ? "vote" : "plain",
      text: `${label.toLowerCase()} ${members.length}/${quorum}`,
    });
  }
  scene.meter = null;
}

/**
 * Returns true if the card of the meter makes the picture noticeably smaller, or hard to read.
 * @param {Scene} scene
 * @param {Arrangement} layout
 * @param {Size} size
 * @param {Options} options
 */
function isMeterTooLarge(scene, { scale }, size, options) {
  const without = arrange({ ...scene, meter: null }, size, options).scale;
  return scale < (scale < 0.72 ? 1 : 0.85) * without;
}

export class Stage {
  /** @type {{ scene: Scene, layout: Arrangement } | null} */
  drawn = null;

  /**
   * @param {HTMLElement} box
   * @param {Run} run
   * @param {(node: number) => void} select
   * @param {(message: BusMessage) => void} open
   */
  constructor(box, run, select, open) {
    this.run = run;
    this.labels = nodeLabels(run);
    this.root = part(box, ".canvas");
    this.legend = part(box, ".legend");
    this.svg = find(box, ".scene", SVGElement);
    this.overlay = find(box, ".overlay", SVGElement);
    const layers = { darts: find(box, ".darts", SVGElement), buttons: part(box, ".flights") };
    this.traffic = new Traffic(layers, this.labels, open);

    /**
     * The picture is replaced on every redraw, so clicks and the focus belong to buttons on top of it.
     * @type {Map<number, HTMLElement>}
     */
    this.buttons = new Map();
    for (const node of run.members) {
      const name = run.name(node);
      const button = element("button", {
        "class": "node-button",
        "data-node": node,
        "aria-label": name,
        "title": name,
      });
      button.addEventListener("click", () => select(node));
      this.buttons.set(node, button);
    }
    // Nodes precede messages in the order of the focus.
    layers.buttons.before(...this.buttons.values());
  }

  /**
   * @param {State} state
   * @param {Focus} focus
   * @param {Size} size
   */
  compose(state, focus, size) {
    const shards = shardsOf(state, this.run.members);
    const rows = shards.some(({ bottom }) => bottom.length) ? 1 : 2;
    const isRoomy = size.width > 700 && size.height > 400;
    // A presentation has fewer words, so that they can be larger.
    for (const form of FORMS.slice(isPresentation() ? 1 : 0)) {
      const width =
        shards.reduce((sum, { bottom }) => sum + Math.max(form.shard, form.replica * bottom.length), 0) / rows;
      const scaleMax = isPresentation() ? 2.5 : Math.max(1, size.height / 430);
      const scale = Math.min(size.width / (width + 20), size.height / form.height, scaleMax);
      const scaleMin = form.scaleMin && isRoomy ? ROOMY_SCALE_MIN : form.scaleMin;
      if (scale < scaleMin) continue;

      const options = { radius: form.radius, isDense: form.name === "dense", scale };
      const isNarrow = isPresentation() || size.width / scale < (190 * shards.length) / rows || size.width < 500;
      const scene = sceneOf(state, { ...focus, form, isNarrow, labels: this.labels });
      let layout = arrange(scene, size, options);
      if (scene.meter && layout.scale < 0.95 * scale && isMeterTooLarge(scene, layout, size, options)) {
        if (options.isDense) scene.meter = null;
        else foldMeter(scene);
        layout = arrange(scene, size, options);
      }
      if (layout.scale >= scaleMin) return { scene, layout, form };
    }
    throw new Error("the last form has no minimum scale");
  }

  /**
   * @param {State} state
   * @param {Focus} focus
   */
  draw(state, focus) {
    if (!this.run.members.length) return;

    const { clientWidth: width, clientHeight: height } = this.root;
    const { scene, layout, form } = this.compose(
      state,
      focus,
      width > 50 && height > 50 ? { width, height } : DEFAULT_SIZE,
    );
    this.drawn = { scene, layout };
    routeLines(layout, scene.picture);
    drawPicture(this.svg, scene.picture, layout);
    this.restack();
    this.svg.dataset.form = form.name;
    this.overlay.setAttribute("viewBox", `0 0 ${layout.width} ${layout.height}`);

    const sentences = [this.svg.getAttribute("aria-label")];
    for (const { card, ...rect } of layout.cards) {
      if ("to" in card && card.to && layout.places[card.to] && form.name !== "dense") {
        this.svg.firstElementChild?.after(drawCall(routeCall(layout, rect, card.to)));
      }
      this.svg.append(drawCard(card, rect));
      sentences.push(describeCard(card));
    }
    for (const mark of scene.marks) {
      this.svg.append(drawMark(layout, mark));
      sentences.push(`${mark.node}: ${mark.meaning ?? MARKS[mark.kind].meaning}.`);
    }
    this.svg.setAttribute("aria-label", sentences.join(" "));
    this.drawLegend(scene, form);

    for (const [node, button] of this.buttons) {
      const { x, y } = layout.places[this.labels[node]];
      const size = (2 * layout.radius + 6) * layout.scale;
      button.style.cssText = `left:${x * layout.scale}px;top:${y * layout.scale}px;width:${size}px;height:${size}px`;
      button.setAttribute("aria-pressed", String(node === focus.chosen));
      const { membership, master, slots } = nodeState(state, node);
      Object.assign(button.dataset, { membership, role: master === null ? "master" : "replica", slots });
    }
  }

  /** Lines can cross other nodes and labels here, so they go below both. */
  restack() {
    const labels = [".cut-link", ".impaired-link", ".transfer", ".message"].map((owner) =>
      shape(
        "g",
        { class: `${owner.slice(1)}-labels` },
        .../** @type {NodeListOf<SVGElement>} */ (this.svg.querySelectorAll(`${owner} .label`)),
      ),
    );
    this.svg.querySelector(".node")?.before(...this.svg.querySelectorAll(".message"));
    this.svg.append(...labels);
  }

  /**
   * @param {Scene} scene
   * @param {Form} form
   */
  drawLegend({ marks, picture }, form) {
    /**
     * @param {string} kind
     * @param {string} sign
     * @param {string} meaning
     */
    const entry = (kind, sign, meaning) => element("span", {}, element("i", { class: kind }, sign), meaning);
    const entries = [];
    const kinds = new Map(marks.map(({ kind, meaning }) => [kind, meaning ?? MARKS[kind].meaning]));
    // On a phone, one line cannot explain both the discs and many marks.
    if (["compact", "dense"].includes(form.name) && (kinds.size < 3 || this.root.clientWidth > 600)) {
      entries.push(...["master", "replica", "down"].map((kind) => entry(kind, "", kind)));
      if (form.name === "dense" && picture.nodes.some(({ process }) => process === "unstarted")) {
        entries.push(entry("unstarted", "", "not started"));
      }
    }
    for (const [kind, meaning] of kinds) entries.push(entry(kind, MARKS[kind].sign, meaning));
    this.legend.replaceChildren(...entries);
  }

  /**
   * Updates the parts that move between events.
   * @param {State} state
   * @param {{ isPlaying: boolean, opened: BusMessage | null }} focus
   */
  animate(state, focus) {
    if (!this.drawn) return;

    this.traffic.draw({ layout: this.drawn.layout, picture: this.drawn.scene.picture }, state, focus);
    for (const arc of this.svg.querySelectorAll(".timer circle + circle")) {
      const node = this.labels.indexOf(arc.closest(".node")?.getAttribute("data-node") ?? "");
      arc.setAttribute("stroke-dasharray", `${timerOf(state, node) ?? 0} 1`);
    }
  }

  /** @param {PointerEvent} event */
  nodeAt({ clientX, clientY }) {
    const target = document.elementFromPoint(clientX, clientY);
    return [...this.buttons].find(([, button]) => button === target)?.[0];
  }

  /**
   * Calls `connect` after each drag from one node to another.
   * @param {(from: number, to: number) => void} connect
   * @param {AbortSignal} signal
   */
  onDrag(connect, signal) {
    const stroke = find(this.overlay, ".stroke", SVGElement);
    /** @type {number | undefined} */
    let start;

    /** @param {PointerEvent} event */
    const move = (event) => {
      if (start === undefined || !this.drawn) return;
      const { places, scale } = this.drawn.layout;
      const { left, top } = this.root.getBoundingClientRect();
      const pointer = { x: (event.clientX - left) / scale, y: (event.clientY - top) / scale };
      stroke.replaceChildren(line("link broken", places[this.labels[start]], pointer));
    };
    /** @param {PointerEvent} event */
    const finish = (event) => {
      const end = event.type === "pointerup" ? this.nodeAt(event) : undefined;
      if (start !== undefined && end !== undefined && start !== end) connect(start, end);
      start = undefined;
      stroke.replaceChildren();
    };
    this.root.addEventListener("pointerdown", (event) => (start = event.button ? undefined : this.nodeAt(event)));
    addEventListener("pointermove", move, { signal });
    addEventListener("pointerup", finish, { signal });
    addEventListener("pointercancel", finish, { signal });
  }
}
