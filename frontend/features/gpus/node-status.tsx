import type { MarketNode } from "@dekuper/client/internal/market";
import { type NodeHealth, PROTOCOL, whoMustUpgrade } from "@dekuper/protocol";
import { Badge } from "../../ui/badge.tsx";
import { isReachableFromBrowser } from "../peers/dialable.ts";
import { describeSilence, type PresenceState } from "../peers/listening.ts";

const MISMATCH_LABELS = { provider: "Needs an upgrade", this: "Needs a newer app" } as const;

/** Shows whether a node is online and healthy, as far as this browser can tell. */
export function NodeStatus({ node, peers }: { node: MarketNode; peers: PresenceState }) {
  if (node.isRetired) return <Badge>Retired</Badge>;
  const heartbeat = peers.presence.get(node.address)?.heartbeat;
  if (heartbeat !== undefined && heartbeat.protocol !== PROTOCOL)
    return <Badge tone="warning">{MISMATCH_LABELS[whoMustUpgrade(heartbeat.protocol)]}</Badge>;
  if (heartbeat !== undefined) return <HealthBadge health={heartbeat.health} />;
  // The heartbeats of a node that browsers cannot dial arrive only if another node forwards them.
  const isOutOfReach = peers.hasListened && !(node.offer && isReachableFromBrowser(node.offer));
  const status = isOutOfReach ? "Unknown" : describeSilence(peers);
  return <Badge tone={status === "Offline" ? "bad" : "neutral"}>{status}</Badge>;
}

/** Shows the health that a running daemon reports. */
export function HealthBadge({ health }: { health: NodeHealth | undefined }) {
  if (health === "degraded") return <Badge tone="warning">Degraded</Badge>;
  if (health === "draining") return <Badge tone="info">Draining</Badge>;
  return (
    <Badge tone="good" pulse>
      Online
    </Badge>
  );
}
