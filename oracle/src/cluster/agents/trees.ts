import { DekuperError, type Digest, inParallel } from "@dekuper/protocol";
import { isInherited } from "@dekuper/protocol/internal";
import type { Hex } from "viem";
import type { ChunkStorage, InputTreeWithKey, WorkerVolume } from "../driver.ts";
import type { AgentConnection } from "./agent-link.ts";

/** How many pods receive data at once, and how many 8 MiB chunks are in flight to each. Together these bound memory use. */
export const MAX_CONCURRENT_PODS = 8;
const MAX_CONCURRENT_CHUNKS = 2;
/** Inputs, checkpoint and output may share a chunk. The agent deletes it after each use, so it may be requested three times. */
const MAX_SENDS_PER_CHUNK = 3;

/** The file trees that an agent must unpack. Before the consumer has ordered, only `trees` is known. */
export interface UnpackTreesRequest {
  readonly attempt?: number;
  readonly seed?: Hex;
  readonly salt?: Hex;
  readonly trees?: readonly InputTreeWithKey[] | undefined;
  /** The root digest of the file tree for /input. */
  readonly inputs?: Digest | undefined;
  /** The root digests of the file trees for CHECKPOINT_DIR. */
  readonly checkpoint?: readonly Digest[] | undefined;
  /** The `NODE_RANK` responsible for each checkpoint tree. With `ownShards`, the other workers do not need its shards. */
  readonly owners?: readonly number[] | undefined;
  readonly ownShards?: boolean;
  /** The root digest of the tree for /output, if any. Without `rollsBack`, only a pod that is new to its rank restores it. */
  readonly output?: readonly Digest[];
  readonly rollsBack?: boolean | undefined;
  readonly place?: number;
  /** The worker's rank in the run, which determines its share of the inputs. */
  readonly rank?: number | undefined;
  readonly volumes?: readonly WorkerVolume[] | undefined;
  readonly round?: number | undefined;
}

/** Sends encrypted chunks to a pod. The agent refuses chunks that it already has. */
export async function sendChunksToPod(
  link: AgentConnection,
  names: readonly Digest[],
  parts: ChunkStorage,
  signal: AbortSignal,
): Promise<void> {
  const { plane } = parts;
  const put = async (name: Digest): Promise<void> => {
    const body = await parts.read(name);
    await link.ask({ method: "PUT", path: `/parts/${name}`, body }, signal);
  };
  const rest = [...names];
  // Use the exec connection until the pod's address is known, then send the rest over the faster direct route.
  while (link.isEarly && rest.length > 0) await Promise.all(rest.splice(0, MAX_CONCURRENT_CHUNKS).map(put));
  if (
    rest.length === 0 ||
    (plane && (await link.direct?.transfer(link, (pod) => plane.send(pod, rest, signal))))
  )
    return;
  await inParallel(rest, MAX_CONCURRENT_CHUNKS, put);
}

/** Has the agent decrypt and unpack the file trees, and sends any chunks that it is missing. */
export async function unpackTreesInPod(
  link: AgentConnection,
  order: UnpackTreesRequest,
  parts: ChunkStorage,
  signal: AbortSignal,
): Promise<void> {
  const sent = new Map<Digest, number>();
  // The trees of an earlier run's workers may share chunks too, in both of their folders.
  const maxSends = MAX_SENDS_PER_CHUNK + 2 * (order.trees?.filter(isInherited).length ?? 0);
  for (;;) {
    // The agent first asks for the chunks of a tree's index, and then for the chunks that the index lists.
    const answer = await link.ask({ method: "POST", path: "/open", body: order }, signal);
    const { missing } = answer as { missing: Digest[] };
    if (missing.length === 0) return;
    const again = missing.find((name) => sent.get(name) === maxSends);
    if (again !== undefined)
      throw new DekuperError("CLUSTER_UNREACHABLE", `The agent has lost the part ${again}.`, {
        details: { name: again },
      });
    await sendChunksToPod(link, missing, parts, signal);
    for (const name of missing) sent.set(name, (sent.get(name) ?? 0) + 1);
  }
}
