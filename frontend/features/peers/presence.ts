import type { PeerConnections } from "@dekuper/client/internal/peers";
import { useEffect, useState } from "react";
import { usePeerConnections } from "./links-provider.tsx";
import { CONNECTING, type PresenceState, REFRESH_INTERVAL_MS, updatePresence } from "./listening.ts";

export type { PresenceState };

/** Lets the next page continue where the last one stopped, because the connections outlive both. */
const lastStates = new WeakMap<PeerConnections, PresenceState>();

/** Determines which nodes are online from the heartbeats that reach this browser. */
export function usePresence(): PresenceState {
  const links = usePeerConnections();
  const [state, setState] = useState(() => {
    const last = lastStates.get(links);
    return last === undefined ? CONNECTING : updatePresence(last, links.presence());
  });
  useEffect(() => void lastStates.set(links, state), [links, state]);
  useEffect(() => {
    const timer = setInterval(() => {
      const presence = links.presence();
      setState((previous) => updatePresence(previous, presence));
    }, REFRESH_INTERVAL_MS);
    return () => clearInterval(timer);
  }, [links]);
  return state;
}
