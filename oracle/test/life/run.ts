import type { TestContext } from "node:test";
import type { EndReason, TaskFile } from "@dekuper/protocol";
import type { Texts } from "../trees.ts";
import { startConsumer } from "./consumer.ts";
import { type OracleChange, startOracle, until } from "./running-oracle.ts";

interface RunChange extends OracleChange {
  readonly task?: Partial<TaskFile>;
  /** What every worker leaves in CHECKPOINT_DIR. */
  readonly checkpoint?: Texts;
}

/** Starts a daemon with one lease, whose commands run. */
export async function startRun(t: Pick<TestContext, "after">, change: RunChange = {}) {
  const daemon = await startOracle(t, change);
  const { node, cluster } = daemon;
  cluster.checkpoint = change.checkpoint ?? {};
  const consumer = await startConsumer(t);
  const taskId = await consumer.run(node, change.task);
  await until("the commands run", () => cluster.running === 1);
  const status = () => consumer.status(node, taskId);
  return {
    ...{ daemon, node, cluster, consumer, taskId, status },
    stop: (why?: EndReason) => consumer.stop(node, taskId, why),
    /** Waits until the node has taken a checkpoint. */
    saved: () => until("there is a checkpoint", async () => (await status()).checkpoint !== undefined),
    /** Waits for the end, and downloads the result. */
    result: async () => {
      await until("the run is over", () => consumer.isOver(node, taskId));
      return consumer.fetch(node, taskId);
    },
  };
}
