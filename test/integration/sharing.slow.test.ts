/** Workers pass checkpoints and inputs to each other. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, describe, it } from "node:test";
import { moveRun } from "@dekuper/client";
import { costOf, type RunStatus } from "@dekuper/protocol";
import type { Run } from "../../packages/client/src/model/run.ts";
import type { Consumer } from "../kit/consumer.ts";
import { killWorker } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

const network = await TestMarket.open({ mode: "light", providers: 2, images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());

const MIB = 2 ** 20;
const SHARDS = `cd $CHECKPOINT_DIR
if [ ! -e shard$NODE_RANK ]; then
  head -c ${2 * MIB} /dev/urandom > shard$NODE_RANK; md5sum shard$NODE_RANK /input/data > sum$NODE_RANK; dekuper-commit
  ${HOLD}; exit 1
fi
echo attempt $ATTEMPT has $(cat sum* | md5sum -c - | grep -c OK) files; exec sleep 900`;

const DCP = `import os, sys, torch, torch.distributed as dist, torch.distributed.checkpoint as dcp
dist.init_process_group("gloo")
folder, own = os.environ["CHECKPOINT_DIR"] + "/step-1", f"{os.environ['CHECKPOINT_DIR']}/rng{dist.get_rank()}"
is_restart = os.path.exists(own)
state = {name: torch.full((2**16,), 0.0 if is_restart else 7.0) for name in "abcd"}
if not is_restart:
    dcp.save(state, checkpoint_id=folder)
    open(own, "w").close()
    dist.barrier()
    os.system("dekuper-commit")
    dist.barrier()
    sys.exit(1)
dcp.load(state, checkpoint_id=folder)
files = {entry.relative_path for entry in dcp.FileSystemReader(folder).read_metadata().storage_data.values()}
print(f"loaded {sum(int(value.mean()) for value in state.values())} from {len(files)} files", flush=True)
dist.barrier()
dist.destroy_process_group()
`;

function statusOf({ session }: Consumer, { leases: [lease] }: Run) {
  const { node, taskId, index } = lease ?? assert.fail();
  return session.links.ask(node, "status", { taskId, index });
}

/** Waits until all three workers have checked their files. Returns the MiB between store and pods since the order. */
async function untilRestored(consumer: Consumer, run: Run, attempt: number): Promise<number> {
  const logs = ["", "", ""];
  await consumer.until(run, (event) => {
    if (event.kind === "log") logs[event.rank] += Buffer.from(event.bytes).toString();
    return logs.every((log) => log.includes(`attempt ${attempt} has`));
  });
  for (const log of logs) assert.match(log, new RegExp(`attempt ${attempt} has 6 files`));
  return Math.round(((await statusOf(consumer, run)).copiedBytes ?? 0) / MIB);
}

describe("several workers", () => {
  it("get each other's shards without the node", async (t) => {
    const consumer = await network.consumer();
    const { user, session } = consumer;
    user.write({ data: randomBytes(MIB / 2).toString("hex") });
    const file = user.task("shards", SHARDS, { workers: 3, inputs: ["data"] });
    const task = await consumer.load(user.path(file));
    let run = await consumer.hire(task, [network.provider(0)]);
    await until("all shards", async () => ((await statusOf(consumer, run)).checkpoint?.size ?? 0) > 6 * MIB);
    const saved = Math.round(((await statusOf(consumer, run)).copiedBytes ?? 0) / MIB);

    await t.test("after a failure", async () => {
      await consumer.release(run);
      assert.equal(await untilRestored(consumer, run, 2), saved);
    });

    await t.test("except for a lost pod's shard and inputs", async () => {
      await killWorker(consumer, run, 1);
      const sent = (await untilRestored(consumer, run, 3)) - saved;
      assert.ok(sent <= 3, `${sent} MiB`);
    });

    const old = run;
    const { node, ratePerHour } = old.leases[0] ?? assert.fail();
    const budget = costOf(ratePerHour, Math.round(1.4 * old.order.duration));
    /** Moves the run. `change` can replace each answer of a node. */
    const move = (change: (request: string, answer: RunStatus) => object): Promise<Run> => {
      const ask = async (...args: Parameters<typeof session.links.ask>) =>
        change(
          `${args[0] === node ? "old" : "new"} ${args[1]}`,
          (await session.links.ask(...args)) as RunStatus,
        );
      const links = new Proxy(session.links, {
        get: (real, name) => (name === "ask" ? ask : Reflect.get(real, name)?.bind(real)),
      });
      return moveRun({ ...session, links, store: session.runs, run, task: { ...task, budget } });
    };

    await t.test("and are not paused for a move whose overlap exceeds the budget", async () => {
      const moving = move((request, answer) =>
        request === "old status"
          ? { ...answer, checkpoint: { ...answer.checkpoint, size: 2 ** 40 } }
          : answer,
      );
      await assert.rejects(moving, { hint: /may take 355 minutes/ });
      assert.equal((await statusOf(consumer, run)).pause, undefined);
    });

    await t.test(
      "after a move, whose old lease ends before a slow start exceeds the budget",
      async ({ mock }) => {
        const now = Date.now;
        let hasEnded = false;
        run = await move((request, answer) => {
          if (request === "new start") mock.method(Date, "now", () => now() + 1000 * old.order.duration);
          if (request === "old stop") {
            hasEnded = true;
            mock.restoreAll();
          }
          return request === "new status" && !hasEnded ? { ...answer, phase: "starting" } : answer;
        });
        assert.ok((await untilRestored(consumer, run, 1)) <= 7);
      },
    );
  });

  it("load a save of torch.distributed.checkpoint with `shards: own`, and are told what they lack", async () => {
    const consumer = await network.consumer();
    const run = await consumer.start({
      script: "RANK=$NODE_RANK WORLD_SIZE=2 python train.py",
      inputs: { "train.py": DCP },
      more: { template: "pytorch", workers: 2, shards: "own" },
      resources: { memory: "1Gi" },
    });
    const { log } = await consumer.result(run);
    assert.match(log, /loaded 28 from 2 files/);
    assert.match(log, /`shards: own` does not apply to "step-1\/\*.distcp"/);
    assert.match(log, /lacks the other workers' shards: "rng1"\./);
  });
});
