import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Delivery, RunHandle } from "@dekuper/client";
import { spendingKeyOf } from "@dekuper/client/internal/account";
import {
  formatProviderNames,
  type OrderedLease,
  type Run,
  totalWorkersOf,
} from "@dekuper/client/internal/runs";
import { connect, type NodeDekuper } from "@dekuper/client/node";
import { DekuperError } from "@dekuper/protocol";
import { repositoryRoot } from "@dekuper/provision/checkout";
import type { Progress } from "@dekuper/provision/progress";
import type { Hex } from "viem";
import { MergedLog, plural, shortId } from "../../../../cli/src/plugin-api.ts";
import { coreOf } from "../core-api.ts";
import type { NetworkState } from "../state.ts";
import { giveTo, type SudoUser } from "../sudo.ts";
import { type ClusterPod, podIn, podOf } from "./pod.ts";
import { type DemoResult, demoResult, providerOf, type TimelineMs } from "./result.ts";

/** The sample tasks in `examples/`. */
export const samples = { train: "train-ddp", hello: "hello" } as const;
export type Sample = keyof typeof samples;

/** Runs one task on a running local network as a consumer does, and brings its result into a new temporary folder. */
export async function runDemo(
  state: NetworkState,
  options: {
    readonly sample: Sample;
    /** Another task file. */
    readonly taskFile?: string | undefined;
    /** Who gets the result, if not this account. */
    readonly owner?: SudoUser | undefined;
    readonly progress: Progress;
    readonly signal: AbortSignal;
  },
): Promise<DemoResult> {
  const record = state.require();
  const key = spendingKeyOf(record.accounts.consumer.privateKey);
  await using dekuper = await connect({ network: record.network, key, stateFolder: state.dir });
  const folder = await mkdtemp(join(tmpdir(), "dekuper-demo-"));
  const clusters = record.providers.map(({ kubeconfig }) => ({ kubeconfig, api: coreOf(kubeconfig) }));
  const pods = new Map<string, Promise<ClusterPod | undefined>>();
  // A short task's pod is gone seconds after its start, so ask before the node has the key. Only some clusters have one.
  const findPods = (taskId: Hex): void => {
    for (const { kubeconfig, api } of clusters)
      pods.set(
        kubeconfig,
        podIn(api, taskId).catch(() => undefined),
      );
  };
  const { handle, transaction, createdAt } = await order(dekuper, join(folder, "result"), options, findPods);
  const run = (await handle.local()).launched as Run;
  const [{ node }] = run.leases as readonly [OrderedLease];
  const { kubeconfig } = providerOf(record, node);
  const pod = (await pods.get(kubeconfig)) ?? (await podOf(kubeconfig, run.taskId));
  const { fetched, ...times } = await follow(handle, run, createdAt, options.progress);
  const timelineMs = { created: 0, ...times, fetched: Date.now() - createdAt };
  if (options.owner) giveTo(options.owner, folder);
  options.progress.done("the result is here, as it was signed");
  const [{ market }] = dekuper.account.signers;
  return await demoResult({
    record,
    market,
    run,
    transaction,
    pod,
    timelineMs,
    fetched,
    folder: fetched.folder,
  });
}

async function order(
  dekuper: NodeDekuper,
  to: string,
  { sample, taskFile, progress, signal }: Parameters<typeof runDemo>[1],
  onOrdered: (taskId: Hex) => void,
): Promise<{ handle: RunHandle; transaction: Hex; createdAt: number }> {
  let ordered = { transaction: "0x" as Hex, createdAt: 0 };
  const handle = await dekuper.run(
    taskFile ?? join(repositoryRoot, "examples", samples[sample], "task.yaml"),
    {
      to,
      ifRunning: "both",
      signal,
      confirm: async ({ task, offers, declined, problem }) => {
        for (const { provider, words } of declined) progress.detail(`${provider}: ${words}`);
        if (problem === undefined)
          progress.done(`${plural(offers.length, "provider")} can run ${task.spec.name}`);
      },
      onEvent: (event) => {
        const step = event.kind === "progress" ? event.progress : undefined;
        if (step?.step === "preparing") progress.activity(`${step.provider}: ${step.doing}`);
        if (step?.step === "failed") progress.detail(`${step.provider}: ${step.words}`);
        if (step?.step !== "ordered" || ordered.createdAt > 0) return;
        ordered = { transaction: step.transaction, createdAt: Date.now() };
        onOrdered(step.taskId);
        progress.done(`ordered by one transaction: task ${shortId(step.taskId)}`);
      },
    },
  );
  return { handle, ...ordered };
}

/** Prints the log until the result is here. `COMPONENT_FAILED` if the run ends without one. */
async function follow(
  handle: RunHandle,
  run: Run,
  createdAt: number,
  progress: Progress,
): Promise<Pick<TimelineMs, "running" | "completed"> & { fetched: Delivery }> {
  const log = new MergedLog(totalWorkersOf(run), (line) => progress.detail(`│ ${line}`));
  let [running, completed] = [undefined as number | undefined, 0];
  for await (const event of handle.events()) {
    if (event.kind === "status" && event.status.startedAt !== undefined && running === undefined) {
      running = Date.now() - createdAt;
      progress.done(`running on ${formatProviderNames(run)}`);
    } else if (event.kind === "log") log.write(event.rank, event.bytes);
    else if (event.kind === "notice" || event.kind === "message") progress.detail(event.words);
    else if (event.kind === "over") {
      log.end();
      completed = Date.now() - createdAt;
    }
  }
  const { end, delivery } = await handle.result();
  if (delivery === undefined) throw new DekuperError("COMPONENT_FAILED", end.words);
  return { running: running ?? completed, completed, fetched: delivery };
}
