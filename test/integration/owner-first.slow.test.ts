/** Owners take their GPUs back: with a plain Job, which Kubernetes' own scheduler prefers, or with a program outside Kubernetes. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { envelopeOf, MIN_SECONDS, type RunStatus } from "@dekuper/protocol";
import { BatchV1Api, KubeConfig, SchedulingV1Api } from "@kubernetes/client-node";
import { coreOf } from "../../devnet/market/src/core-api.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { restartDaemon } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD, smallTask } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

const NOTICE_SECONDS = 45;

reuseCommandProcesses();
const market = await TestMarket.open({ providers: 1 });
after(() => market[Symbol.asyncDispose]());
/** It has eight GPUs. */
const lab = market.provider(0);
const kubeconfig = new KubeConfig();
kubeconfig.loadFromFile(lab.kubeconfig);

/** Submits a Job that knows nothing of Dekuper, and waits until it runs. Disposing deletes it. */
async function ownerJob(
  name: string,
  gpus: number,
): Promise<AsyncDisposable & { readonly waitedSeconds: number }> {
  const [jobs, namespace] = [kubeconfig.makeApiClient(BatchV1Api), "default"];
  const container = {
    name,
    image: market.record.network.images.busybox ?? "",
    command: ["sleep", "3600"],
    resources: { limits: { "nvidia.com/gpu": `${gpus}` } },
  };
  const spec = {
    containers: [container],
    restartPolicy: "Never",
    tolerations: [{ key: "nvidia.com/gpu", operator: "Exists" }],
    terminationGracePeriodSeconds: 1,
    automountServiceAccountToken: false,
  };
  const job = await jobs.createNamespacedJob({
    namespace,
    body: { metadata: { name }, spec: { template: { spec } } },
  });
  const startedAt = await until(
    `the Job ${name}`,
    async () => {
      const { items } = await coreOf(lab.kubeconfig).listNamespacedPod({
        namespace,
        labelSelector: `job-name=${name}`,
      });
      return items[0]?.status?.containerStatuses?.[0]?.state?.running?.startedAt;
    },
    { intervalMs: 1_000 },
  );
  return {
    waitedSeconds: (Number(startedAt) - Number(job.metadata?.creationTimestamp)) / 1000,
    [Symbol.asyncDispose]: async () =>
      void (await jobs.deleteNamespacedJob({ namespace, name, propagationPolicy: "Background" })),
  };
}

/**
 * Each of two workers fits a weight by SGD in fixed point, so that a lost or repeated step would change the result. It saves
 * only on SIGTERM. Its first start is slow enough to be preempted.
 */
const TRAINING = `shard=$CHECKPOINT_DIR/rank-$NODE_RANK; step=0; weight=0; pause=0.5
if [ -e $shard ]; then read step weight < $shard; pause=0; fi
trap 'told=1' TERM
echo "rank $NODE_RANK begins after step $step"
while [ $step -lt 2000 ] && [ -z "$told" ]; do
  step=$((step + 1)); x=$(((step * 37 + NODE_RANK * 11) % 19 + 1))
  weight=$((weight - (weight - 1000000000) * x * x / 200000))
  if [ $step = 3 ]; then echo training; fi
  if [ $pause != 0 ]; then sleep $pause || true; fi
done
if [ -z "$told" ]; then echo "rank $NODE_RANK has weight $weight"; exit; fi
echo $step $weight > $shard; echo "rank $NODE_RANK saved step $step"`;

/** Returns the line with which a worker of `TRAINING` ends if nothing disturbs it. */
function undisturbed(rank: bigint): string {
  let weight = 0n;
  for (let step = 1n; step <= 2000n; step++) {
    const x = ((step * 37n + rank * 11n) % 19n) + 1n;
    weight -= ((weight - 1_000_000_000n) * x * x) / 200_000n;
  }
  return `rank ${rank} has weight ${weight}`;
}

/** Checks that a run's first lease ended as preempted, and that its billing ended with its last snapshot. */
async function assertPreempted(run: FollowedRun): Promise<void> {
  const { taskId } = await run.record();
  const { links, market: chain } = run.consumer.session;
  const { ended, snapshot }: RunStatus = await links.ask(lab.operator.address, "status", {
    taskId,
    index: 0,
  });
  const { orderedAt, endedAt = Number.NaN, state } = await chain.run(taskId);
  assert.deepEqual([ended, snapshot?.kind, state], [{ reason: "preempted", by: "node" }, "end", "completed"]);
  const late = endedAt - Math.max(snapshot?.takenAt ?? 0, orderedAt + MIN_SECONDS);
  assert.ok(late < NOTICE_SECONDS / 2, `billing ended ${late} s after the snapshot`);
  const said = run.command.stdout() + run.command.stderr();
  assert.match(said, /was preempted/);
  assert.doesNotMatch(said, /\blost\b/);
  for (const rank of [0, 1])
    assert.match(
      said,
      new RegExp(`rank ${rank} saved step (\\d+)\\b.*rank ${rank} begins after step \\1\\b`, "s"),
    );
}

it("a GPU in use outside Kubernetes is not sold, the others are, and it returns once it is idle", async () => {
  const device = join(lab.clusterDir ?? "", "devices/nvidia0");
  const idle = readFileSync(device, "utf8");
  writeFileSync(device, JSON.stringify({ ...JSON.parse(idle), "memory.used": "40000" }));
  const start = (name: string, gpu: number, then: string) =>
    FollowedRun.start(market, {
      task: smallTask(
        name,
        `echo used $(nvidia-smi --query-gpu=memory.used --format=csv,noheader); ${then}`,
        { gpu },
      ),
    });
  await using all = await start("all", 8, "true");
  await until("a placeholder", () =>
    readFileSync(join(lab.nodeDir, "daemon.log"), "utf8").includes("gpus-in-use"),
  );
  await using rest = await start("rest", 7, HOLD);
  assert.equal((await rest.line(/^used/, 0)).text, `used${" 0".repeat(7)}`);
  await using next = await start("next", 7, "true");
  await next.command.until(/waiting for a free provider/);
  await until(
    "the expected room",
    async () => /expected\s+within\s+[34]\dm/.test(await next.user.run("show", next.name)),
    { intervalMs: 2_000 },
  );
  await rest.user.release(rest.name);
  await next.command.output();
  writeFileSync(device, idle);
  assert.match(await all.command.output(), /^used( 0){8}$/m);
});

describe("a lab whose owner comes first", { concurrency: 1 }, () => {
  before(async () => {
    await kubeconfig.makeApiClient(SchedulingV1Api).createPriorityClass({
      body: { metadata: { name: "dekuper-guest" }, value: -10, preemptionPolicy: "Never" },
    });
    await restartDaemon(market, lab, {
      DEKUPER_ORACLE_OWNER_FIRST: "true",
      DEKUPER_ORACLE_MAX_NOTICE: `${NOTICE_SECONDS}s`,
    });
  });

  it("serves only requests that accept interruption, and its plan names the notice", async () => {
    const { user, session } = market;
    const file = user.task("steady", "true", { gpu: 2 });
    const { spec, order } = await market.load(user.path(file));
    const request = { envelope: envelopeOf(spec), order, index: 0 };
    for (const kind of ["offer", "prepare"] as const) {
      const answer = await session.links.ask(lab.operator.address, kind, request);
      assert.equal("refused" in answer && answer.refused.reason, "interruptible");
    }
    assert.match(
      await user.run("plan", file, "--interruptible"),
      /45s to save, because provider1 is interruptible/,
    );
  });

  it("gets one GPU back within the notice, and the whole gang saves, and returns when that is free", async () => {
    const task = smallTask("returns", TRAINING, { workers: 2, gpu: 4, interruptible: true });
    await using run = await FollowedRun.start(market, { task });
    await run.line(/training$/, 0);
    // Every lease pays for its first minute, which would hide a late end of the billing.
    const { startedAt = 0 } = await run.status();
    await until("the second minute", () => Date.now() / 1000 > startedAt + MIN_SECONDS);
    {
      await using job = await ownerJob("one-gpu", 1);
      assert.ok(job.waitedSeconds <= NOTICE_SECONDS, `the Job waited ${job.waitedSeconds} s`);
      await run.command.until(/looking for another provider/);
      assert.match(await run.user.run("show", run.name), /preempted the run/);
    }
    const weights = (await run.command.output()).match(/rank \d has weight \d+/g);
    assert.deepEqual(weights?.toSorted(), [0n, 1n].map(undisturbed));
    await assertPreempted(run);
    assert.match(run.command.stderr(), /has resumed at provider1/);
  });

  it("does not wait for a run that ignores the notice, which resumes from its earlier checkpoint", async () => {
    const script =
      "cd $CHECKPOINT_DIR; [ -e state ] && exec cat state; echo restored > state; trap '' TERM; echo begun; sleep 3600";
    await using run = await FollowedRun.start(market, {
      task: smallTask("deaf", script, { interruptible: true, gpu: 8, grace: "1h" }),
    });
    await run.line(/begun$/, 0);
    await until("a checkpoint", async () => (await run.status()).checkpoint);
    const job = await ownerJob("impatient", 8);
    await job[Symbol.asyncDispose]();
    assert.ok(job.waitedSeconds < 2 * NOTICE_SECONDS, `the Job waited ${job.waitedSeconds} s`);
    assert.match(await run.command.output(), /^restored$/m);
  });
});
