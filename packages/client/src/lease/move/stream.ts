import { jobRefOf } from "@dekuper/protocol";
import { pause } from "../../base/clock.ts";
import { NodeToNodeCopier } from "../../data/copy.ts";
import type { NodeLeaseRef } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import type { PrepareNodeOptions } from "../order/prepare.ts";

const POLL_MS = 100;

/**
 * Forwards the chunks of a paused lease's final snapshot to the destination as soon as they leave the pods. Stops when
 * `isSaved` returns true or a request fails. Never throws, because the move sends any missing chunks afterwards.
 */
export async function streamSnapshot(
  links: Pick<PeerConnections, "ask">,
  lease: NodeLeaseRef,
  destination: Pick<PrepareNodeOptions, "offer" | "lease">,
  isSaved: () => boolean,
  signal: AbortSignal,
): Promise<void> {
  const copy = new NodeToNodeCopier(links, destination.offer.node, destination.lease);
  try {
    for (let offset = 0; !isSaved();) {
      const { parts } = await links.ask(lease.node, "saving", { ...jobRefOf(lease), offset }, signal);
      offset += parts.length;
      const far = parts.map(({ name, rank, tree }) => ({
        name,
        rank: rank % destination.offer.workers,
        at: { node: lease.node, tree },
      }));
      await (far.length === 0 ? pause(POLL_MS, signal) : copy.copy(far, () => undefined, signal));
    }
  } catch {
    // This is only a head start. The move copies what is missing, and reports a failure then.
  }
}
