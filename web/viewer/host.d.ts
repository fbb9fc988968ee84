// The interface through which the playground controls the viewer.

import type { CauseLink, Membership, MessageWindow } from "./format.d.ts";

export interface Host {
  /** The initial time, and the latest time that can be displayed. */
  at?: number;
  end: number;
  /** Further times at which the step buttons stop, in ascending order. */
  pauses?: number[];
  /** Returns the playback speed as a fraction of real time. */
  speed(): number;
  /** Returns true if playback holds the clock at each step, so that its caption can be read. */
  holdsCaptions(): boolean;
  /** Called when the user seeks, on every frame of playback, and when playback reaches the end. */
  moved(at: number): void;
  passed(at: number): void;
  ended(): void;
  /** Starts or stops playback. */
  toggle(): void;
  /** Called when the user selects a node. Returns true if that answers a question, so that no sheet opens. */
  chosen(name: string): boolean;
  /** Returns the bus messages around a time. If they are not known yet, the host calls `redraw` once they are. */
  messages(at: number, chosen: number | null): MessageWindow | null;
  /** Sends a `causes` or `message-causes` request for the displayed run. The reply to a failed one has no links. */
  causes(request: object): Promise<{ links?: CauseLink[] }>;
  actions(node: NodeState & { others: string[] }): Action[];
  /** Called after a drag between two nodes. */
  toggleLink(one: string, other: string, isCut: boolean): void;
  presentation(isOn: boolean): void;
}

/** A node at the displayed moment. */
export interface NodeState {
  name: string;
  /** Empty before the node's first start. */
  id: string;
  up: boolean;
  /** The reason why the node is not up, such as "paused" or "not started". */
  how: string;
  membership: Membership["status"];
  master: string | null;
  /** The number of slots that it owns in its own view. */
  slots: number;
  /** Completes "7000 is …". */
  activity: string | null;
  /** The nodes to which its messages are delayed. */
  slowedTo: string[];
}

export interface Action {
  text: string;
  title: string;
  choices?: string[];
  act(choice?: string): void;
}
