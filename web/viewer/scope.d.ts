// The page's scripts are inserted into `showRuns` and `showRun`. This declares the parameters of
// those functions for the type checker.
declare const DATA: Parameters<typeof showRuns>[0];
declare const HOST: Record<string, any>;
declare const RUN: Parameters<typeof showRun>[0];
declare const BOX: HTMLElement;
declare const INDEX: number;
