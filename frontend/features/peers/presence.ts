import { useEffect, useState } from "react";
import { usePeerConnections } from "./links-provider.tsx";
import { CONNECTING, type PresenceState, REFRESH_INTERVAL_MS, updatePresence } from "./listening.ts";

export type { PresenceState };

/** Determines which nodes are online from the heartbeats that reach this browser. */
export function usePresence(): PresenceState {
  const links = usePeerConnections();
  const [state, setState] = useState(CONNECTING);
  useEffect(() => {
    const timer = setInterval(() => {
      const presence = links.presence();
      setState((previous) => updatePresence(previous, presence));
    }, REFRESH_INTERVAL_MS);
    return () => clearInterval(timer);
  }, [links]);
  return state;
}
