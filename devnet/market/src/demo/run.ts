import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  fetchRun,
  findOffers,
  type HiredLease,
  providersOf,
  type Run,
  spendingKeyOf,
  startRun,
  watchRun,
  workersOf,
} from "@dekuper/client";
import { folderSink, loadTask } from "@dekuper/client/node";
import { DekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { plural, shortId } from "../../../../cli/src/output/format.ts";
import { MergedLog } from "../../../../cli/src/output/merged-log.ts";
import { problemOf } from "../../../../cli/src/running/find-offers.ts";
import { openSession, type Session } from "../../../../cli/src/session.ts";
import { repositoryRoot } from "../deploy.ts";
import type { Progress } from "../progress.ts";
import type { NetworkState } from "../state.ts";
import { podOf } from "./pod.ts";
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
    readonly progress: Progress;
    readonly signal: AbortSignal;
  },
): Promise<DemoResult> {
  const { progress, signal } = options;
  const record = state.require();
  const session = await openSession(
    record.network,
    spendingKeyOf(record.accounts.consumer.privateKey),
    state.dir,
  );
  const { market, links, key } = session;
  try {
    const { run, transaction, createdAt } = await order(session, options);
    const [{ node }] = run.leases as readonly [HiredLease];
    const provider = providerOf(record, node);
    const pod = await podOf(provider.kubeconfig, run.taskId);
    const times = await follow(session, run, createdAt, progress, signal);
    const sink = await folderSink(join(await mkdtemp(join(tmpdir(), "dekuper-demo-")), "result"));
    const fetched = await fetchRun({ market, links, key, run, sink, signal });
    const timelineMs = { created: 0, ...times, fetched: Date.now() - createdAt };
    progress.done("the result is here, as it was signed");
    return await demoResult({
      record,
      market,
      run,
      transaction,
      pod,
      timelineMs,
      fetched,
      folder: sink.folder,
    });
  } finally {
    await session.stop();
  }
}

async function order(
  session: Session,
  { sample, taskFile, progress, signal }: Parameters<typeof runDemo>[1],
): Promise<{ run: Run; transaction: Hex; createdAt: number }> {
  const { market, links, key, runs: store, token } = session;
  const path = taskFile ?? join(repositoryRoot, "examples", samples[sample], "task.yaml");
  const task = await loadTask({ path, network: market.network, token, key, env: process.env, signal });
  const found = await findOffers({ market, links, task, signal });
  const account = await market.account(key.account.address);
  const problem = problemOf({ ...found, task, account, token });
  for (const { provider, words } of found.declined) progress.detail(`${provider}: ${words}`);
  if (problem !== undefined) throw problem;
  progress.done(`${plural(found.offers.length, "provider")} can run ${task.spec.name}`);
  let ordered = { transaction: "0x" as Hex, createdAt: 0 };
  const run = await startRun({
    ...session,
    store,
    task,
    offers: found.offers,
    signal,
    onProgress: (event) => {
      if (event.step === "preparing") progress.activity(`${event.provider}: ${event.doing}`);
      if (event.step === "failed") progress.detail(`${event.provider}: ${event.words}`);
      if (event.step !== "ordered") return;
      ordered = { transaction: event.transaction, createdAt: Date.now() };
      progress.done(`ordered by one transaction: task ${shortId(event.taskId)}`);
    },
  });
  return { run, ...ordered };
}

/** Prints the log until the run is over. `COMPONENT_FAILED` if it ends without a result. */
async function follow(
  { market, links, key }: Session,
  run: Run,
  createdAt: number,
  progress: Progress,
  signal: AbortSignal,
): Promise<Pick<TimelineMs, "running" | "completed">> {
  const log = new MergedLog(workersOf(run), (line) => progress.detail(`│ ${line}`));
  let running: number | undefined;
  for await (const event of watchRun({ market, links, key, run, signal })) {
    if (event.kind === "status" && event.status.startedAt !== undefined && running === undefined) {
      running = Date.now() - createdAt;
      progress.done(`running on ${providersOf(run)}`);
    } else if (event.kind === "log") log.write(event.rank, event.bytes);
    else if (event.kind === "notice") progress.detail(event.words);
    else if (event.kind === "over") {
      log.end();
      if (event.status?.result === undefined) throw new DekuperError("COMPONENT_FAILED", event.words);
      const completed = Date.now() - createdAt;
      return { running: running ?? completed, completed };
    }
  }
  throw new DekuperError("INTERNAL", "The run's events ended before the run.");
}
