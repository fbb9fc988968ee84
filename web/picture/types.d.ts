// The input of the renderer. A `Picture` is the content, and a `Layout` positions it in SVG units.
// Nodes and clients are identified by their displayed names, such as "A" or "7003".

export type Flag = "ok" | "pfail" | "fail";
export type Tone = Flag | "plain" | "vote";
type BadgeTone = Tone | "outage" | "data" | "epoch" | "zone" | "migration" | "busy" | "joining" | "leaving" | "outside";

export interface Picture {
  nodes: Node[];
  /** Links between different sides are not drawn, because the boundary replaces them. */
  links: Link[];
  messages: Message[];
  /** The sides of a partition. */
  sides?: Side[];
  /** Only a picture without sides can have zones. */
  zones?: Zone[];
  clients?: Client[];
}

export interface Zone {
  label: string;
  members: string[];
}

export interface Node {
  name: string;
  /** A hidden state is one that the student has to guess. */
  process: "running" | "crashed" | "frozen" | "hidden" | "unstarted";
  role?: "master" | "replica";
  membership?: "member" | "joining" | "leaving" | "outside";
  /** True while the process saves, loads, syncs, shuts down or is blocked. */
  isBusy?: boolean;
  /** Replaces the role or the process state below the name, for example with "starting". */
  word?: string;
  /** Spells out the process state next to the node. */
  hasTruth?: boolean;
  /** For example "slots 0–5460" or "copy of 0–5460". */
  data?: string;
  /** Highlights `data`. */
  isContested?: boolean;
  epoch?: number;
  keys?: Key[];
  /** Further facts, such as "refuses clients". */
  badges?: { text: string; tone: BadgeTone }[];
  /** The elapsed part of a timeout, from 0 to 1. It is drawn as a ring. */
  timer?: number;
  opinions?: Opinion[];
  isClickable?: boolean;
  isSelected?: boolean;
}

export interface Key {
  name: string;
  value: string;
  tone?: Tone;
}

export interface Opinion {
  /** The peers that have this flag. */
  about: string[];
  flag: Flag;
  /** An empty note reserves its space, so that the card does not move when a note appears. */
  note?: string;
  meter?: Meter;
}

export interface Meter {
  label: "Reports" | "Votes";
  members: string[];
  masters: number;
  quorum: number;
}

/** Steers a line and its label around the nodes. */
export interface Detour {
  bend?: number;
  labelAt?: Point;
}

export interface Link extends Detour {
  /** Replaces the label of a cut or a transfer. An impaired link has no other label. */
  lines?: string[];
  from: string;
  to: string;
  /** A one-way cut drops the messages from `from` to `to`. */
  cut?: "both" | "one-way";
  /** A stalled replication stream, a full resync or a slot migration, from `from` to `to`. */
  transfer?: "stalled" | "resync" | "migration";
  /** Figures such as "4s delay" and "90% loss". If they are one-way, they apply from `from` to `to`. */
  impairment?: { figures: string[]; isOneWay: boolean };
}

export interface Message extends Detour {
  kind: string;
  from: string;
  to: string;
  /** From 0 to 1. */
  progress: number;
  /** A stuck message stops short of its receiver. */
  isStuck?: boolean;
  /** The time of delivery, which becomes the attribute `data-delivered`. */
  delivered?: number;
  /** The label of the arrow, which may be empty. Without `lines`, the message is a small dart. */
  lines?: string[];
  tone?: Tone;
  /** The character on a dart that is not routine. Only such a dart has the colour of `tone`. */
  sign?: string;
}

export interface Side {
  /** The nodes and clients on this side. */
  members: string[];
  /** The number of masters on this side, and in the cluster. */
  masters: number;
  total: number;
  /** The number of this side's masters whose slots another side has taken over. */
  replaced: number;
  /** Replaces the label where it would not fit. */
  label?: string;
}

export interface Client {
  name: string;
  /** The latest commands, oldest first. Each has an arrow to its node. */
  calls: Call[];
  write?: Write;
}

export interface Call {
  to: string;
  command: string;
  reply?: string;
  isError?: boolean;
}

export interface Write {
  /** All states except `refused` describe an acknowledged write. */
  state: "uncopied" | "copied" | "refused" | "lost";
  /** The nodes that have the value. */
  holders: string[];
}

export interface Point {
  x: number;
  y: number;
}

export interface Size {
  width: number;
  height: number;
}

/** `x` and `y` are the top left corner. */
export interface Rect extends Point, Size {}

/** The centre of a node or a client. */
export interface Place extends Point {
  /** The side of the node that has its cards. Without one, each opinion is a short tag. */
  cards?: "above" | "below" | "left" | "right";
  /** The side that has the slots, keys and badges. By default, it faces away from the middle. */
  tags?: "above" | "below";
  /** Tags share a row for as long as they fit into this width. */
  tagWidth?: number;
}

export interface Region {
  /** A boundary is drawn where areas of two regions touch. The cells of a grid can show any partition. */
  areas: Rect[];
  /** The centre of the side's label. */
  label: Point;
}

export interface Layout extends Size {
  radius: number;
  places: Record<string, Place>;
  /** A region for each of the picture's sides or zones, in the same order. */
  regions?: Region[];
  /** The centre of the boundary's label, or null to omit it. */
  wallLabel?: Point | null;
}
