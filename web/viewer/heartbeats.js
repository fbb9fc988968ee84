// Animates pings and pongs as darts during playback.

import { drawMessage } from "#web/picture/message.js";
import { reducedMotion } from "#web/viewer/dom.js";
import { firstWhere } from "#web/viewer/util.js";

/** @import { Layout, Picture } from "../picture/types.d.ts" */
/** @import { Heartbeats } from "./format.d.ts" */
/** @typedef {{ kind: string, sent: number, at: number | null, from: number, to: number }} Packet */

/** The minimum duration of a flight. Real latency is too short to see. */
const MIN_FLIGHT_MS = 450;

export class Traffic {
  /** @type {Packet[]} */
  packets = [];
  /** @type {(Packet & { began: number, durationMs: number })[]} */
  flying = [];

  /**
   * @param {SVGElement} layer
   * @param {string[]} labels
   */
  constructor(layer, labels) {
    this.layer = layer;
    this.labels = labels;
  }

  /** @param {Heartbeats} heartbeats */
  load({ beats, answers, unheard }) {
    this.packets = [
      ...beats.map(([at, to, from, sent]) => ({ kind: "ping", sent, at, from, to })),
      ...answers.map(([at, to, from, sent]) => ({ kind: "pong", sent, at, from, to })),
      ...unheard.map(([sent, to, from]) => ({ kind: "ping", sent, at: null, from, to })),
    ].sort((a, b) => a.sent - b.sent);
  }

  /**
   * Launches the packets sent in a period. `speed` is a fraction of real time.
   * @param {number} from
   * @param {number} to
   * @param {number} speed
   */
  launch(from, to, speed) {
    if (reducedMotion.matches) return;

    const [first, end] = [from, to].map((time) => firstWhere(this.packets, ({ sent }) => sent > time));
    for (const packet of this.packets.slice(first, end)) {
      const latencyMs = ((packet.at ?? packet.sent) - packet.sent) / 1000;
      this.flying.push({ ...packet, began: performance.now(), durationMs: Math.max(MIN_FLIGHT_MS, latencyMs / speed) });
    }
  }

  /**
   * @param {Layout} layout
   * @param {Picture} picture
   * @param {boolean} isPlaying
   */
  draw(layout, picture, isPlaying) {
    const now = performance.now();
    this.flying = this.flying.filter(({ began, durationMs }) => isPlaying && now < began + durationMs);

    const darts = [];
    for (const packet of this.flying) {
      const from = this.labels[packet.from];
      const to = this.labels[packet.to];
      if (from === to || !layout.places[from] || !layout.places[to]) continue;

      const progress = (now - packet.began) / packet.durationMs;
      darts.push(drawMessage(layout, picture, { kind: packet.kind, from, to, progress, isStuck: packet.at === null }));
    }
    this.layer.replaceChildren(...darts);
  }
}
