import { fork } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { envelopeOf } from "@dekuper/protocol";
import { zeroAddress } from "viem";
import { Downloads } from "../../oracle/src/storage/downloads/downloads.ts";
import { openStore } from "../../oracle/test/stores.ts";
import { aTaskSpec } from "../../oracle/test/task-spec.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { root } from "../../test/lib/run-suite.ts";
import { cpuMsOf, describeLoad } from "../daemon-meter.ts";
import { markdownTable, numberIn, type Report, rounded } from "../report.ts";

const FILES = 8;
const FILE_MIB = 128;

/** Measures the CPU time in which a node turns remote files into chunks. */
export async function measureDownloads(): Promise<Report> {
  await using stack = new AsyncDisposableStack();
  const { path: dir } = stack.use(await mkdtempDisposable(join(tmpdir(), "dekuper-downloads-")));
  const server = stack.use(
    fork(new URL("./noise-server.ts", import.meta.url), [`${FILES + 1}`, `${FILE_MIB}`]),
  );
  const [{ port, urls }] = (await once(server, "message")) as [{ port: number; urls: string[] }];
  const blobs = stack.adopt(await openStore(join(dir, "blobs")), (store) => store.close());
  const downloads = new Downloads({
    blobs,
    dir,
    secret: randomBytes(32),
    maxBytes: 2 ** 40,
    requireSpare: (size) => blobs.requireDisk(size, 0),
    ownAddresses: async () => [],
    openedHosts: async () => ({ hosts: [{ host: "127.0.0.1", port, addresses: ["127.0.0.1"] }] }),
    now: () => Math.floor(Date.now() / 1000),
    log: { info: () => undefined, warn: console.error },
  });
  stack.defer(() => downloads.stop());
  await download(downloads, urls.slice(0, 1)); // starts the daemon's thread
  const [daemonBefore, storeBefore] = [cpuMsOf("/proc/self"), cpuMsOf(`/proc/${blobs.pid}`)];
  await download(downloads, urls.slice(1));
  const perGiB = (ms: number): number => rounded(ms / 1000 / ((FILES * FILE_MIB) / 1024));
  const daemon = perGiB(cpuMsOf("/proc/self") - daemonBefore);
  const store = perGiB(cpuMsOf(`/proc/${blobs.pid}`) - storeBefore);
  const only = ["-run=^$", "-bench=^BenchmarkCryptography$", "-benchtime=64x"];
  const text = await runCommand("go", ["test", ...only, "./internal/download"], { cwd: join(root, "agent") });
  const cryptography = numberIn(text, /([\d.]+) cpu-s/);
  const ratio = rounded((daemon + store) / cryptography);
  const table = markdownTable(
    ["", "daemon", "store", "cryptography alone", "ratio"],
    [["CPU seconds per GiB", daemon, store, cryptography, ratio]],
  );
  const method = `The node's downloader fetches ${FILES} files of ${FILE_MIB} MiB over HTTP on loopback, and syncs their chunks to disk. The baseline is three passes of SHA-256 and one of AES-GCM, in memory. ${describeLoad()}`;
  return {
    figures: { downloads: { daemon, store, cryptography, ratio } },
    section: { title: "Remote inputs", table, method },
  };
}

async function download(downloads: Downloads, urls: readonly string[]): Promise<void> {
  const { resources } = envelopeOf(aTaskSpec());
  const envelope = {
    remoteInputs: urls.map((from, at) => ({ from, to: `${at}` })),
    resources: { ...resources, storageMiB: FILES * FILE_MIB },
  };
  for (; ; await sleep(250)) {
    const status = downloads.of({ consumer: zeroAddress, envelope });
    if (status.kind === "refused") throw new Error(JSON.stringify(status.refused));
    if (status.kind === "ready") return;
  }
}
