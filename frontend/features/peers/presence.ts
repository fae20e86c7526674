import { HEARTBEAT_INTERVAL_MS, type Presence } from "@dekuper/protocol";
import { useEffect, useState } from "react";
import type { Address } from "viem";
import { useLinks } from "./links-provider.tsx";

/** Interval for updating the nodes' status, in milliseconds. */
const REFRESH_MS = 1_000;
/** How long to wait for a node's first heartbeat before considering it offline, in milliseconds. */
const LISTEN_MS = 3 * HEARTBEAT_INTERVAL_MS;

export interface PeerView {
  /** Whether this browser has waited long enough for heartbeats to consider a silent node offline. */
  readonly hasListened: boolean;
  /** Nodes whose heartbeats arrived in the last seconds. */
  readonly presence: ReadonlyMap<Address, Presence>;
}

/** Determines which nodes are online from the heartbeats that reach this browser. */
export function usePresence(): PeerView {
  const links = useLinks();
  const [view, setView] = useState<PeerView>({ hasListened: false, presence: new Map() });
  useEffect(() => {
    const since = Date.now();
    const timer = setInterval(
      () => setView({ hasListened: Date.now() - since > LISTEN_MS, presence: links.presence() }),
      REFRESH_MS,
    );
    return () => clearInterval(timer);
  }, [links]);
  return view;
}
