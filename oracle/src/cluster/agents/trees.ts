import { DekuperError, type Digest, inParallel } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { KeyedTree, Parts, VolumeOrder } from "../driver.ts";
import type { AgentLink } from "./agent-link.ts";

/** Number of pods that receive data at the same time, and of parts of 8 MiB in transit to each over its link. Together they limit the memory. */
export const PODS_AT_A_TIME = 8;
const PARTS_AT_A_TIME = 2;
/** Inputs, checkpoint and output may share a part, and the agent deletes it after each. */
const MOST_SENDS = 3;

/** The data that a pod needs: before an attempt, everything; before the hire, only `trees`. */
export interface TreesOrder {
  readonly attempt?: number;
  readonly seed?: Hex;
  readonly salt?: Hex;
  readonly trees?: readonly KeyedTree[] | undefined;
  /** Root of the tree in /input. */
  readonly inputs?: Digest | undefined;
  /** Roots of the trees in CHECKPOINT_DIR. */
  readonly checkpoint?: readonly Digest[] | undefined;
  /** The `place` that answers for each of them, and whether the others need its shards. */
  readonly owners?: readonly number[] | undefined;
  readonly ownShards?: boolean;
  /** Root of the tree for /output, if there is one. Without `rollsBack`, the agent opens it only if the pod is new at this `place`. */
  readonly output?: readonly Digest[];
  readonly rollsBack?: boolean | undefined;
  readonly place?: number;
  /** The worker's rank in the run, which chooses its share of the inputs. */
  readonly rank?: number | undefined;
  readonly volumes?: readonly VolumeOrder[] | undefined;
  readonly round?: number | undefined;
}

/** Sends sealed parts to a pod. The agent refuses parts that it has already. */
export async function sendParts(
  link: AgentLink,
  names: readonly Digest[],
  parts: Parts,
  signal: AbortSignal,
): Promise<void> {
  const { plane } = parts;
  const put = async (name: Digest): Promise<void> => {
    const body = await parts.read(name);
    await link.ask({ method: "PUT", path: `/parts/${name}`, body }, signal);
  };
  const rest = [...names];
  // The faster way opens in a moment, and takes what is left then.
  while (link.isEarly && rest.length > 0) await Promise.all(rest.splice(0, PARTS_AT_A_TIME).map(put));
  if (
    rest.length === 0 ||
    (plane && (await link.direct?.transfer(link, (pod) => plane.send(pod, rest, signal))))
  )
    return;
  await inParallel(rest, PARTS_AT_A_TIME, put);
}

/** Lets the agent decrypt the trees, and sends the parts that it lacks. */
export async function openTrees(
  link: AgentLink,
  order: TreesOrder,
  parts: Parts,
  signal: AbortSignal,
): Promise<void> {
  const sent = new Map<Digest, number>();
  for (;;) {
    // The agent first asks for the parts of an index, and then for those that the index lists.
    const answer = await link.ask({ method: "POST", path: "/open", body: order }, signal);
    const { missing } = answer as { missing: Digest[] };
    if (missing.length === 0) return;
    const again = missing.find((name) => sent.get(name) === MOST_SENDS);
    if (again !== undefined)
      throw new DekuperError("CLUSTER_UNREACHABLE", `The agent has lost the part ${again}.`, {
        details: { name: again },
      });
    await sendParts(link, missing, parts, signal);
    for (const name of missing) sent.set(name, (sent.get(name) ?? 0) + 1);
  }
}
