import type { Alert, RunStatus } from "@dekuper/protocol";
import type { RunEvent } from "./watch-options.ts";

/** Turns the alerts in a run's statuses into notices: one when an alert begins, and one if the run recovers from it. */
export class AlertNotices {
  #told: readonly Alert[] = [];

  next({ alerts = [], phase, ended }: RunStatus): (RunEvent & { readonly kind: "notice" })[] {
    const missingFrom = (others: readonly Alert[]) => (alert: Alert) =>
      !others.some(({ kind }) => kind === alert.kind);
    const begun = alerts.filter(missingFrom(this.#told));
    // The end of a run is no recovery.
    const cleared = phase === "running" && ended === undefined ? this.#told.filter(missingFrom(alerts)) : [];
    this.#told = [...this.#told.filter(missingFrom(cleared)), ...begun];
    return [
      ...begun.map((alert) => ({ notice: "alert", words: alert.message, alert }) as const),
      ...cleared.map(
        (alert) => ({ notice: "alert-cleared", words: `The alert "${alert.kind}" is over.`, alert }) as const,
      ),
    ].map((notice) => ({ kind: "notice", ...notice }));
  }
}
