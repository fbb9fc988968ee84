// The data of a run, as `src/page` writes it. The Rust types document the fields. Nodes are indices into
// `RunData.nodes`, and times are microseconds since the start of the run.

export type SlotRange = [first: number, last: number];
export type Pair = { node: number; about: number };
export type NodePairs = [node: number, about: number][];
export type Paths = { ways: [from: number, to: number][]; from_clients: number[]; to_clients: number[] };
export type Quorum = { masters: number; needed: number; counts_itself: boolean };

export type Activity = "saving" | "loading" | "loading-resync" | "blocked" | "shutting-down" | "syncing";

export interface Membership {
  status: "member" | "joining" | "leaving" | "outside";
  known_to?: number[];
  unknown_to?: number[];
  lacks?: number[];
  old_id_known_to?: number[];
}

/** Each of the `times` is the difference from its predecessor. */
export interface SlotSeries {
  node: number;
  is: "owner" | "migrating" | "importing" | "not-migrating" | "not-importing";
  peer: number | null;
  first: number;
  times: number[];
}

export interface Service {
  has_outage: boolean;
  headline: string;
  causes: string[];
  divisions: string[];
  shards: Record<number, { is: string; label: string; node?: number; runs: SlotRange[] } | null>;
}

interface Payloads {
  "typed": { text: string };
  "fault": { text: string };
  "down": { node: number; how: string };
  "up": { node: number; how: "started" | "resumed" };
  "partition": { groups: number[][] };
  "cut": Paths;
  "mend": Paths;
  "heal": object;
  "impairment": { from: number; to: number; kind: "delay" | "loss"; amount: string | null };
  "stall": { from: number; to: number; begins: boolean };
  "service": Service;
  "quorum": { node: number; quorum: Quorum };
  "suspect": Pair & { silent: number | null; broken: "ping" | "pong" | null };
  "silent": Pair;
  "answered": Pair;
  "relieved": Pair;
  "fail": Pair & { basis: string; by: number | null; reporters: number[]; needed: number; missed?: number[] };
  "cleared": Pair;
  "reported": Pair & { by: number };
  "unheard": Pair & { by: number };
  "report-over": Pair & { by: number };
  "state": { node: number; ok: boolean; reaches?: [number, number]; cause?: string };
  "candidate": { node: number; delay: number; rank: number; manual: boolean | null };
  "too-old": { node: number; age: number | null; allowed: number };
  "election": { node: number; epoch: number; voters: number[]; timeout: number; missed?: number[] };
  "expired": { node: number; votes: number; needed: number };
  "vote": { node: number; to: number; epoch: number; missed?: number[] };
  "denied": { node: number; to: number; epoch: number; why: string };
  "voted": { node: number; by: number; votes: number; needed: number };
  "promoted": { node: number; over: number; epoch: number; voters: number[]; unexplained?: boolean };
  "yields": { node: number; to: number };
  "migrated": { node: number; from: number; to: number };
  "moves-at-once": { node: number; from: number; to: number; slots: number; begins: boolean };
  "identity": { node: number; index: number };
  "membership": { node: number; membership: Membership };
  "activity": { node: number; activity: Activity | null };
  "known": Pair;
  "forgotten": Pair;
  "role": Pair & { master: number | null; lacks_master?: boolean; cause?: "claim" | "sub-replica" | "reassigned" };
  "epoch": Pair & { epoch: number };
  "slots": { node: number; runs: SlotRange[]; from: number | null; to: number | null };
  "observed": { node: number; kind: string; text: string; log: string[] };
  "key": { node: number; key: string; value: string | null };
  "missing": Loss;
  "lost": Loss & { dropped_by: number | null };
  "writable": { since: number };
}

type Loss = { node: number; writes: number; workloads: Record<string, number>; how: string; other: number | null };

export type Kind = keyof Payloads;
type Common = { at: number; found?: boolean; sent?: number; identity?: number; node?: number };
export type RunEvent<K extends Kind = Kind> = { [P in K]: { is: P } & Common & Payloads[P] }[K];

export interface Workload {
  name: string;
  outages: [from: number, to: number, isOver: boolean][];
  lost: [firstAck: number, lastAck: number, writes: number][];
}

export interface Writer {
  name: string;
  beside: number | null;
  slot: number | null;
  switches: [at: number, isRunning: boolean][];
}

export type WriteState = { at: number } & (
  | { is: "held"; nodes: number[] }
  | { is: "missing"; master: number }
  | { is: "lost" | "unknown" }
);
export type Write = { text: string; node: number; states: WriteState[] };

export interface Request {
  at: number;
  node: number;
  beside: number | null;
  follows: boolean;
  command: string;
  reply: { at: number; first_line: string; lines: number } | null;
  is_inspection: boolean;
  may_write: boolean;
  writes: Write[];
}

export interface Segment {
  at: number;
  is: "startup" | "served" | "gaps" | "down";
  text: string;
  length?: string;
}

export interface StepData {
  at: number;
  events: number[];
  end: number;
  what: string;
  why: string;
  effect?: number;
  series?: [at: number, what: string][];
}

export interface RunData {
  title: string;
  scenario: string;
  seed: string;
  servers: string;
  real?: boolean;
  fingerprint: string;
  start: string;
  zero: number;
  ended: number;
  nodes: {
    name: string;
    address: string;
    id: string;
    ids?: string[];
    zone?: string;
    timeout: number;
    plain?: boolean;
    left_out?: boolean;
  }[];
  outcome: {
    summary: string;
    details: string[];
    phases: { from_us: number; to_us: number; name: string; text: string; setting: string | null }[];
    lanes: { majority: Segment[]; stayed: Segment[] | null };
  };
  opening: {
    nodes: { up: boolean; ok: boolean; master: number | null; epoch: number; slots: SlotRange[]; quorum: Quorum }[];
    otherwise: { [K in Kind]: { is: K } & Payloads[K] }[Kind][];
  };
  service: Service;
  events: RunEvent[];
  slot_changes: SlotSeries[];
  reshards: {
    at: number;
    until: number | null;
    requested: number | null;
    legs: { from: number; to: number; times: number[] }[];
  }[];
  narration: {
    is_large: boolean;
    steps: StepData[];
    interim: StepData[];
    milestones: { at: number; step: number; text: string }[];
    handovers: { from: number; to: number }[];
    situations: { what: string; why: string; since?: number; is_unnoticed?: boolean; unchecked?: NodePairs }[];
    changes: [at: number, count: number, situation: number][];
  };
  workloads: Workload[];
  writers: Writer[];
  requests: Request[];
  log: [at: number, node: number, level: string, text: string][];
}

export interface PackedRun extends Omit<RunData, "events" | "log"> {
  packed: {
    shapes: object[];
    batches: [at: number, shape: number, node: number | null, peers: number[]][];
    texts: string[];
    lines: [at: number, node: number, level: string, text: number][];
  };
}

/** The playground's reply to a `messages` request. */
export interface MessageWindow {
  from: number;
  until: number;
  latency: number;
  messages: BusMessage[];
}

/** A link of the playground's reply to a `causes` request. It has either a message with a reason, or a text. */
export interface CauseLink {
  at: number;
  message?: BusMessage;
  reason?: string;
  text?: string;
  causes: number[];
}

/** A `MessageRecord` of `src/playground/messages/mod.rs`. */
export interface BusMessage {
  id: number;
  kind: string;
  from: number;
  to: number;
  sent: number;
  at: number | null;
  is_lost: boolean;
  claims: string[];
  gossip: [node: string, flags: string][];
  suspects: string[];
  changes: string[];
}
