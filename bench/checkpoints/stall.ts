import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { Worker } from "node:worker_threads";
import { type Digest, digestOf } from "@dekuper/protocol";
import type { ClusterDriver } from "../../oracle/src/cluster/driver.ts";
import { CopyProgress } from "../../oracle/src/leases/progress/copy-progress.ts";
import { StallTimeout } from "../../oracle/src/leases/progress/silence.ts";
import { SnapshotScheduler } from "../../oracle/src/leases/snapshots.ts";
import { Database } from "../../oracle/src/storage/journal/database.ts";
import { LeaseJournal, type LeaseRecord } from "../../oracle/src/storage/journal/leases.ts";
import { aLease, bytes32 } from "../../oracle/test/storage/journal/builders.ts";
import { openStore } from "../../oracle/test/stores.ts";
import { versionOf } from "../../test/releases/version.ts";
import { cleanedUp } from "../clean-up.ts";
import { markdownTable, type Report, say } from "../report.ts";
import { BASELINE } from "./beside-release.ts";

/** 1 TiB in chunks of 8 MiB. */
const CHUNKS = 131_072;

/** Measures for how long the bookkeeping of a large checkpoint keeps the daemon from all else. */
export async function measureStall(chunks: number = CHUNKS): Promise<Report> {
  await using folder = await cleanedUp(async () => {
    const path = await mkdtemp(join(tmpdir(), "dkp-stall-"));
    return { path, [Symbol.asyncDispose]: () => rm(path, { recursive: true, force: true }) };
  });
  const stallMs = await ourStall(join(folder.path, "ours"), chunks);
  const releasedMs = await releasedStall(join(folder.path, "released"), chunks);
  const table = markdownTable(
    ["", "measured"],
    [["the longest stall of the daemon's main thread, ms", stallMs]],
  );
  const method = `The daemon's snapshot code, journal and store run without a cluster. A simulated pod sends ${chunks.toLocaleString("en")} chunks, as many as in 1 TiB but only a few bytes each. It sends three such checkpoints, so that the first is deleted, and then resends the last one unchanged. No real terabyte has been tried.`;
  return {
    figures: { stallMs, stall: { releasedMs } },
    section: { title: "Bookkeeping for a terabyte", table, method },
  };
}

async function longestStallOf(work: () => Promise<void>): Promise<number> {
  const delays = monitorEventLoopDelay({ resolution: 1 });
  delays.enable();
  await sleep(10); // it notes a delay only between two turns of the loop
  await work();
  await sleep(10);
  delays.disable();
  return Math.round(delays.max / 1e6);
}

async function ourStall(dir: string, chunks: number): Promise<number> {
  await using stack = new AsyncDisposableStack();
  const thread = stack.adopt(
    new Worker(new URL("made-up-pod.ts", import.meta.url), { workerData: chunks }),
    (one) => void one.terminate(),
  );
  const pod = { address: `127.0.0.1:${(await once(thread, "message"))[0]}`, token: "" };
  const blobs = stack.adopt(await openStore(join(dir, "blobs")), (store) => store.close());
  const journal = new LeaseJournal(
    stack.adopt(new Database(dir), (db) => db.close()),
    new Uint8Array(32),
    Date.now,
  );
  const lease = aLease();
  journal.prepare(lease);
  journal.recordKey(lease, { seed: bytes32(1), salt: bytes32(2), spec: bytes32(3) });
  journal.recordStart(lease, 1);
  const snapshot: ClusterDriver["snapshot"] = async (_, __, request, { plane }, signal) => {
    if (request.folder === "output") return undefined;
    const tree = await plane?.receive(pod, request, signal);
    return tree && { ...tree, parts: [] };
  };
  const silent = (): undefined => undefined;
  const snapshots = new SnapshotScheduler({
    ...{
      driver: { snapshot },
      blobs,
      journal,
      clock: Date,
      stepsOf: silent,
      intervalMs: 0,
      health: { note: silent },
    },
    ...{ progress: new CopyProgress(Date), log: { info: silent, warn: silent } },
  });
  const limit = stack.adopt(new StallTimeout(new AbortController().signal, 600_000), (one) => one.end());
  const stallMs = await longestStallOf(async () => {
    for (const save of [1, 2, 3, 4]) {
      const began = performance.now();
      await snapshots.takeAll(journal.find(lease) as LeaseRecord, [0], limit);
      if (save === 3) thread.postMessage("same");
      say(`snapshot ${save}: ${Math.round(performance.now() - began)} ms`);
    }
  });
  const kept = (await blobs.pins("")).reduce((sum, { parts }) => sum + parts, 0);
  if (kept !== 2 * (chunks + 1))
    throw new Error(`The store has ${kept} chunks, and not those of two checkpoints.`);
  return stallMs;
}

async function releasedStall(dir: string, chunks: number): Promise<number> {
  const { folder } = await versionOf(BASELINE);
  const { createBlobStore } = await import(
    pathToFileURL(join(folder, "oracle/src/store/blob-store.ts")).href
  );
  const store = await createBlobStore({ dir });
  const names: Digest[] = Array.from({ length: chunks }, (_, number) => digestOf(Buffer.from(`${number}`)));
  store.index.db.transaction(() => {
    for (const name of names) store.index.insert({ name, size: 2 ** 23, owner: "self", touched: 0 });
  });
  const stallMs = await longestStallOf(async () => {
    for (const name of names) if (!(await store.has(name))) throw new Error(`The index lacks ${name}.`);
  });
  await store.close();
  return stallMs;
}
