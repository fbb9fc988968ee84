// The types of the tour. Nodes are indices, and times are in microseconds.

import type { Flag, Layout } from "../picture/types.d.ts";
import type { Run } from "./run.js";

export interface Request {
  scenario: "ping" | "broken_link" | "crash" | "freeze" | "partition" | "reshard";
  /** Overrides the node timeout, in milliseconds. */
  timeout?: number;
}

export interface Engine {
  ask(request: Request & { ask: "tour" }): Promise<Reply | { mistakes: { message: string }[] }>;
}

/** src/playground/tour documents the fields of the reply and its parts. */
export interface Reply {
  timeout: number;
  latency: number;
  nodes: [since: number, state: State][][];
  messages: BusMessage[];
  cuts: [since: number, from: number, to: number][];
  unreachable: number[];
  healed: number | null;
  calls: ClientCall[];
  key: string | null;
  values: { at: number; node: number; value: string | null }[];
}

export interface State {
  process: "running" | "frozen" | "crashed";
  master: number | null;
  slots: [first: number, last: number][];
  migrating: number[];
  importing: number[];
  serving: boolean;
  epoch: number;
  masters: number;
  quorum: number;
  votes: number[];
  flags: Flag[];
  reporters: number[][];
}

export interface BusMessage {
  kind: string;
  from: number;
  to: number;
  sent: number;
  delivered: number | null;
  failing: number[];
  epoch: number;
}

export interface ClientCall {
  port: number;
  command: string;
  sent: number;
  /** The tour's scenarios leave no call unanswered. */
  reply: { at: number; text: string | null; error: boolean };
}

/** The parts of the picture. A list names the nodes that display the part. */
export interface Show {
  /** Opinions are about A, except for A's own, which is about B. */
  opinions?: number[];
  timers?: number[];
  reports?: number[];
  quorums?: number[];
  votes?: number[];
  epochs?: number[];
  slots?: number[];
  roles?: boolean;
  truth?: boolean;
  /** The messages without a label. */
  traffic?: boolean;
  /** Adds failure reports to the labels of messages. */
  gossip?: boolean;
  /** Adds epochs to the labels of messages. */
  claims?: boolean;
  /** A node whose state the student has to guess. */
  hidden?: number;
  /** Omits the links and messages that do not involve this node. */
  focus?: number;
}

/** The part of a run that a step shows. In its texts, asterisks mark a new term. */
export interface Scene {
  /** The step plays from `from` to `at`. Without `from`, it jumps to `at`. */
  from?: number;
  at: number;
  /** The caption while the step plays. */
  during?: string;
  /** The caption at `at`. */
  text: string;
  /** The messages that are drawn as labelled arrows. */
  messages?: BusMessage[];
  /** The calls that the client displays. Without this list, no client is drawn. */
  calls?: ClientCall[];
  /** A slot whose owner and migration state are displayed. */
  slot?: number;
  /** The result of each run, if there are several. */
  outcomes?: { cause: string; effect: string }[];
}

export interface Choice {
  label: string;
  isRight?: boolean;
  /** Replaces the standard verdict. */
  verdict?: string;
}

export interface Question {
  text: string;
  choices: Choice[];
}

export interface Layouts {
  wide: Layout;
  tall: Layout;
}

interface Heading {
  title: string;
  /** Labels the button that leads to the step. A click on the node `target` does the same. */
  action?: string;
  target?: number;
  /** Is asked over the previous step's picture. The step then shows the answer. */
  question?: Question;
}

export interface SceneStep extends Heading {
  /** Replaces the chapter's runs. */
  runs?: Request[];
  /** Extends the chapter's `show`. */
  show?: Show;
  find(...runs: Run[]): Scene;
}

export interface SummaryStep extends Heading {
  text: string;
  terms: Record<string, string>;
  links: { href: string; label: string }[];
}

export interface Chapter {
  name: string;
  runs: Request[];
  layouts: Layouts;
  show: Show;
  steps: (SceneStep | SummaryStep)[];
}

export type Step = (SceneStep | SummaryStep) & { chapter: Chapter; runs: Request[]; show: Show };
