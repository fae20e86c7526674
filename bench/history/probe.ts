import type { History } from "./accounts.ts";

/** In milliseconds. */
export interface Cost {
  readonly wall: number;
  readonly cpu: number;
}

/** One row of the table. Probes run in their order, so one may act on the run that another has started. */
export interface Probe {
  /** In Markdown. */
  readonly label: string;
  readonly measure: (history: History) => Promise<Cost>;
}
