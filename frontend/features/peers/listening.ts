/**
 * Decides what a node's silence means. It is evidence only while this browser hears other nodes. Otherwise the browser may
 * still be connecting, or be cut off itself.
 */

import { PRESENCE_TIMEOUT_MS, type Presence } from "@dekuper/protocol";
import type { Address } from "viem";

/** Interval for updating the nodes' status, in milliseconds. */
export const REFRESH_INTERVAL_MS = 1_000;
/** Updates are counted instead of time, because a page that gets no processor time hears nothing either. */
const PATIENCE_UPDATES = PRESENCE_TIMEOUT_MS / REFRESH_INTERVAL_MS;

export interface PresenceState {
  /** Nodes whose heartbeats arrived in the last seconds. */
  readonly presence: ReadonlyMap<Address, Presence>;
  /** Whether this browser has heard other nodes for long enough to consider a silent one offline. */
  readonly hasListened: boolean;
  /** Whether it has heard no node for so long that it is no longer just connecting. */
  readonly isCutOff: boolean;
  /** The number of updates since it last started or stopped hearing nodes. */
  readonly streak: number;
}

export const CONNECTING: PresenceState = {
  presence: new Map(),
  hasListened: false,
  isCutOff: false,
  streak: 0,
};

export function updatePresence(previous: PresenceState, presence: PresenceState["presence"]): PresenceState {
  const [heard, hears] = [previous.presence.size > 0, presence.size > 0];
  const streak = hears === heard ? previous.streak + 1 : 0;
  const hasWaited = streak >= PATIENCE_UPDATES;
  return { presence, hasListened: hears && hasWaited, isCutOff: !hears && hasWaited, streak };
}

/** Returns the status of a node that sends no heartbeats. */
export function describeSilence(state: PresenceState): "Offline" | "Unknown" | "Connecting" {
  if (state.hasListened) return "Offline";
  return state.isCutOff ? "Unknown" : "Connecting";
}
