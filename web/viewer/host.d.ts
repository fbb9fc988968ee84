// The interface through which the playground controls the viewer.

export interface Host {
  /** The initial time, and the latest time that can be displayed. */
  at?: number;
  end: number;
  /** Further times at which the step buttons stop, in ascending order. */
  pauses?: number[];
  /** Returns the playback speed as a fraction of real time. */
  speed(): number;
  /** Called when the user seeks, on every frame of playback, and when playback reaches the end. */
  moved(at: number): void;
  passed(at: number): void;
  ended(): void;
  /** Starts or stops playback. */
  toggle(): void;
  chosen(name: string): void;
  actions(node: { name: string; up: boolean; how: string; cut: string[]; others: string[] }): Action[];
  /** Called after a drag between two nodes. */
  toggleLink(one: string, other: string, isCut: boolean): void;
  presentation(isOn: boolean): void;
}

export interface Action {
  text: string;
  title: string;
  choices?: string[];
  act(choice?: string): void;
}
