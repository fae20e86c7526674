/** What a provider has observed to be wrong with a run's training. An alert lasts as long as the status has it. */

import { z } from "zod";
import { printable, unixSeconds } from "../base/codecs.ts";

export const MAX_ALERTS = 8;

export const alertSchema = z.object({
  /** Such as `stuck`. Clients show every kind, also those of a later release. */
  kind: z.string().regex(/^[a-z][a-z0-9-]{0,63}$/),
  /** When the trouble began, Unix time. */
  since: unixSeconds,
  /** Whole sentences: what was observed, and what the provider will do about it. */
  message: printable(2_000),
});
export type Alert = z.output<typeof alertSchema>;

/** Joins the alerts of a run's providers into one of each kind, with the words of the oldest. */
export function joinAlerts(alerts: readonly Alert[]): Alert[] {
  const byKind = Map.groupBy(
    alerts.toSorted((a, b) => a.since - b.since),
    ({ kind }) => kind,
  );
  return [...byKind.values()].flatMap(([oldest]) => oldest ?? []);
}
