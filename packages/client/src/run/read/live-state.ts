/** Folds a run's events into its current state, for clients that show a run live. */
import type { RunStatus } from "@dekuper/protocol";
import type { SupervisorEvent } from "../events.ts";
import type { Phase } from "../record.ts";

export interface LiveState {
  /** The status of the whole run. */
  readonly status?: RunStatus | undefined;
  /** The last status from each provider, by site. */
  readonly sites?: readonly (RunStatus | undefined)[] | undefined;
  /** The phase according to the supervisor, which knows it sooner than a list of runs does. */
  readonly phase?: Phase | undefined;
  /** The number of providers that do not answer. */
  readonly silentCount?: number | undefined;
  /** The Unix time since which a provider has not answered. */
  readonly silentSince?: number | undefined;
}

/** A provider has been silent for this long by the time that it is reported as unreachable. */
const REPORT_DELAY_SECONDS = 15;

/** Returns the fields that an event changes. `now` is a Unix time. */
export function changesOf(state: LiveState, event: SupervisorEvent, now: number): LiveState {
  const countSilent = (change: number): LiveState => {
    const silentCount = Math.max(0, (state.silentCount ?? 0) + change);
    return {
      silentCount,
      silentSince: silentCount === 0 ? undefined : (state.silentSince ?? now - REPORT_DELAY_SECONDS),
    };
  };
  switch (event.kind) {
    case "status":
      return { status: event.status, sites: event.sites };
    case "phase":
      return { phase: event.phase };
    case "notice":
      if (event.notice === "unreachable") return countSilent(1);
      return event.notice === "reachable" ? countSilent(-1) : {};
    case "replaced":
      return { status: undefined, ...(!event.isMoved && countSilent(-1)) };
    case "over":
      return { status: event.status ?? state.status };
    default:
      return {};
  }
}
