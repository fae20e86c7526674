import { HEARTBEAT_INTERVAL_MS, type Presence } from "@dekuper/protocol";
import { useEffect, useState } from "react";
import type { Address } from "viem";
import { usePeerConnections } from "./links-provider.tsx";

/** Interval for updating the nodes' status, in milliseconds. */
const REFRESH_INTERVAL_MS = 1_000;
/** How long to wait for a node's first heartbeat before considering it offline, in milliseconds. */
const FIRST_HEARTBEAT_TIMEOUT_MS = 3 * HEARTBEAT_INTERVAL_MS;

export interface PresenceState {
  /** Whether this browser has waited long enough for heartbeats to consider a silent node offline. */
  readonly hasListened: boolean;
  /** Nodes whose heartbeats arrived in the last seconds. */
  readonly presence: ReadonlyMap<Address, Presence>;
}

/** Determines which nodes are online from the heartbeats that reach this browser. */
export function usePresence(): PresenceState {
  const links = usePeerConnections();
  const [view, setView] = useState<PresenceState>({ hasListened: false, presence: new Map() });
  useEffect(() => {
    const since = Date.now();
    const timer = setInterval(
      () =>
        setView({ hasListened: Date.now() - since > FIRST_HEARTBEAT_TIMEOUT_MS, presence: links.presence() }),
      REFRESH_INTERVAL_MS,
    );
    return () => clearInterval(timer);
  }, [links]);
  return view;
}
