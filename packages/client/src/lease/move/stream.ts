import { pause } from "../../base/clock.ts";
import { NodeCopy } from "../../data/copy.ts";
import type { LeaseAt } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import type { Preparation } from "../order/prepare.ts";

const POLL_MS = 100;

/**
 * Passes the parts of a paused lease's last save on to its destination, as soon as they have left the pods. It ends when `isSaved` says
 * so or at a failure, and never throws: the move sends whatever is missing then.
 */
export async function streamSave(
  links: Pick<PeerConnections, "ask">,
  { node, taskId, index }: LeaseAt,
  destination: Pick<Preparation, "offer" | "lease">,
  isSaved: () => boolean,
  signal: AbortSignal,
): Promise<void> {
  const copy = new NodeCopy(links, destination.offer.node, destination.lease);
  try {
    for (let offset = 0; !isSaved(); ) {
      const { parts } = await links.ask(node, "saving", { taskId, index, offset }, signal);
      offset += parts.length;
      const far = parts.map(({ name, rank, tree }) => ({
        name,
        rank: rank % destination.offer.workers,
        at: { node, tree },
      }));
      await (far.length === 0 ? pause(POLL_MS, signal) : copy.copy(far, () => undefined, signal));
    }
  } catch {
    // A node of release 0.2.0 does not say what has come.
  }
}
