import { DekuperError, type Digest, inParallel, isInherited } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { ChunkStorage, InputTreeWithKey, WorkerVolume } from "../driver.ts";
import { ChunkDelivery, type ReceivingPod } from "./chunk-delivery.ts";
import { MAX_CONCURRENT_PODS, onlyWorker, type WorkerSet } from "./transfer-schedule.ts";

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
  /** The root digest of the tree for /output, if any. */
  readonly output?: readonly Digest[];
  readonly place?: number;
  /** The worker's rank in the run, which determines its share of the inputs. */
  readonly rank?: number | undefined;
  readonly volumes?: readonly WorkerVolume[] | undefined;
  readonly round?: number | undefined;
  readonly isClean?: boolean | undefined;
}

export interface UnpackingPod extends ReceivingPod {
  readonly order: UnpackTreesRequest;
}

/** The pods that wait at one step of their orders, and the chunks that they lack. */
interface WaitingStep {
  readonly pods: number[];
  readonly needs: Map<Digest, WorkerSet>;
}

/**
 * Has the agents of one lease decrypt and unpack their file trees, and delivers the chunks that they lack.
 *
 * An agent asks for one thing at a time: a tree's root, its index, its content, and then the next tree. The agents that are
 * furthest behind go first, such as a replaced pod that needs the inputs. All of them thus reach the checkpoint together.
 */
export async function unpackTreesInPods(
  pods: readonly UnpackingPod[],
  parts: ChunkStorage,
  signal: AbortSignal,
): Promise<void> {
  const delivery = new ChunkDelivery(pods, parts, signal);
  const steps = new Map<number, WaitingStep>();
  const requests = new Map<string, number>();
  const open = async (pod: number): Promise<void> => {
    const { link, order } = pods[pod] as UnpackingPod;
    const body = { ...order, ...(pods.length > 1 && { shares: true }) };
    const answer = await link.ask({ method: "POST", path: "/open", body }, signal);
    const { missing, step = 0, spoiled } = answer as { missing: Digest[]; step?: number; spoiled?: string };
    if (spoiled !== undefined)
      throw new DekuperError("WRONG_STATE", `The previous job has changed ${spoiled}.`, {
        details: { isSpoiled: true },
      });
    const [first] = missing;
    if (first === undefined) return;
    // An agent that keeps losing chunks repeats its list, so it is enough to count the first of them.
    const count = (requests.get(`${pod} ${first}`) ?? 0) + 1;
    requests.set(`${pod} ${first}`, count);
    // The trees of an earlier run's workers may share chunks too, in both of their folders.
    if (count > MAX_SENDS_PER_CHUNK + 2 * (order.trees?.filter(isInherited).length ?? 0))
      throw new DekuperError("CLUSTER_UNREACHABLE", `The agent has lost the part ${first}.`, {
        details: { name: first },
      });
    const waiting: WaitingStep = steps.get(step) ?? { pods: [], needs: new Map() };
    steps.set(step, waiting);
    waiting.pods.push(pod);
    const worker = onlyWorker(pod);
    for (const name of missing) waiting.needs.set(name, (waiting.needs.get(name) ?? 0n) | worker);
  };
  await inParallel(pods.keys(), MAX_CONCURRENT_PODS, open);
  while (steps.size > 0) {
    const lowest = Math.min(...steps.keys());
    const waiting = steps.get(lowest) as WaitingStep;
    steps.delete(lowest);
    await delivery.send(waiting.needs);
    await inParallel(waiting.pods, MAX_CONCURRENT_PODS, open);
  }
}
