import { randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fetchRun, findOffers, startRun } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import { freePort } from "../../devnet/market/src/ports.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import type { Run } from "../../packages/client/src/model/run.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import type { Consumer } from "../../test/kit/consumer.ts";
import { processOf } from "../../test/kit/faults.ts";
import type { TestMarket } from "../../test/kit/market.ts";
import { smallTask } from "../../test/kit/tasks.ts";
import { until } from "../../test/kit/until.ts";
import { Line } from "../across/line.ts";
import { openLocalMarket } from "../local-market.ts";
import { startOpenSsh } from "../open-ssh.ts";
import { markdownTable, type Report, rounded, say } from "../report.ts";
import { startDelayRelay } from "./delay-relay.ts";

const FILE_BYTES = 100_000;
const RELAY = { from: "127.0.0.2", to: "127.0.0.1", roundTripMs: 500 };
const LINE = { mbit: 200, roundTripMs: 200 };
const SLOW_LINE = { mbit: 8, roundTripMs: 50 };

/** A figure for the same files in each direction, and from one node to another. */
interface Directions {
  readonly upload: number;
  readonly download: number;
  readonly move?: number;
}

/** Measures how distance slows the transfer of a data set with small files. */
export async function measureDistance(megabytes = 640): Promise<Report> {
  await using market = await openLocalMarket({ mode: "light", providers: 2 });
  const folder = market.state.path("distance");
  const small = Math.ceil(megabytes / 10);
  const ports = [await freePort(), await freePort()] as const;
  const otherPorts = [await freePort(), await freePort()] as const;
  const perRoundTrip = async (size: number): Promise<Directions> => {
    const consumer = await market.consumer();
    const times = await upAndDown(consumer, await writeDataSet(folder, size), size);
    const move = await nodeToNode(consumer, folder);
    const inTrips = (seconds: number): number => rounded(size / (seconds / (RELAY.roundTripMs / 1000)));
    return { upload: inTrips(times.upload), download: inTrips(times.download), move: inTrips(move) };
  };

  using _relay = await startDelayRelay({ ...RELAY, ports: [...ports, ...otherPorts] });
  await moveProvider(market, 0, { listen: RELAY.to, announce: RELAY.from, ports });
  await moveProvider(market, 1, { listen: RELAY.to, announce: RELAY.from, ports: otherPorts });
  const trips = { small: await perRoundTrip(small), large: await perRoundTrip(megabytes) };

  const onLine = async (settings: typeof LINE, size: number) => {
    await using _line = await Line.open(settings);
    await moveProvider(market, 0, { ...Line.server, ports });
    const consumer = await market.consumer();
    await writeDataSet(folder, size);
    const ours = await whileAsking(consumer, () => upAndDown(consumer, folder, size));
    return { ours, tar: await whileAsking(consumer, () => tarThroughSsh(folder)) };
  };
  const slowSize = Math.ceil(megabytes / 20);
  const lines = { fast: await onLine(LINE, megabytes), slow: await onLine(SLOW_LINE, slowSize) };

  const row = (name: string, { upload, download, move }: Directions) => [
    name,
    rounded(upload),
    rounded(download),
    move ?? "",
  ];
  const lineRows = (line: typeof LINE, size: number, { ours, tar }: typeof lines.fast) => [
    row(`seconds for ${size} MB at ${line.mbit} Mbit/s and ${line.roundTripMs} ms`, ours),
    row("the same / `tar` through `ssh`", {
      upload: ours.upload / tar.upload,
      download: ours.download / tar.download,
    }),
  ];
  const table = markdownTable(
    ["", "upload", "download", "node to node"],
    [
      row(`MB per round trip, for ${small} MB`, trips.small),
      row(`MB per round trip, for ${megabytes} MB`, trips.large),
      ...lineRows(LINE, megabytes, lines.fast),
      ...lineRows(SLOW_LINE, slowSize, lines.slow),
    ],
  );
  const method = `A paid run copies its inputs, files of 100 kB, into its result, and a run at another node reads that. Times include the first requests and all new connections: from the SDK's \`startRun\` until the node has confirmed the last file, and a whole \`fetchRun\`. Round trips are counted by the clock, on a line of ${RELAY.roundTripMs} ms without a limit on bandwidth and without TCP's slow start. The other lines carry real TCP packets. On the slow one, the node's slowest answer to another request took ${lines.slow.ours.slowestAnswer} s, and ${lines.slow.tar.slowestAnswer} s beside \`tar\`.`;
  return { figures: { distance: { trips, lines } }, section: { title: "Distant providers", table, method } };
}

/** Asks the first node a question every second during a transfer, and adds the seconds of its slowest answer. */
async function whileAsking(
  { session, record }: Consumer,
  transfer: () => Promise<Directions>,
): Promise<Directions & { readonly slowestAnswer: number }> {
  const node = record.providers[0]?.operator.address ?? "0x";
  const ask = () => session.links.ask(node, "heartbeats", { nodes: [node] });
  await ask();
  let [isOver, slowestMs] = [false, 0];
  const asking = async (): Promise<void> => {
    for (; !isOver; await sleep(1_000)) {
      const began = performance.now();
      await ask();
      slowestMs = Math.max(slowestMs, performance.now() - began);
    }
  };
  const ending = transfer().finally(() => {
    isOver = true;
  });
  const [times] = await Promise.all([ending, asking()]);
  return { ...times, slowestAnswer: rounded(slowestMs / 1000) };
}

async function writeDataSet(folder: string, megabytes: number): Promise<string> {
  await rm(folder, { recursive: true, force: true });
  await mkdir(join(folder, "images"), { recursive: true });
  for (let at = 0; at < (megabytes * 1e6) / FILE_BYTES; at++)
    await writeFile(join(folder, "images", `${at}.jpg`), randomBytes(FILE_BYTES));
  // The command always names a project, whose small files get smaller chunks.
  const fields = {
    project: "far",
    inputs: ["images"],
    resources: { storage: "4Gi" },
    output: { maxSize: "1Gi" },
  };
  await writeFile(
    join(folder, "task.yaml"),
    JSON.stringify(smallTask("far", "cp -r images /output", fields)),
  );
  return folder;
}

/** Restarts the daemon at another address, and waits until the chain has that. */
async function moveProvider(
  market: TestMarket,
  index: number,
  {
    listen,
    announce,
    ports: [peerPort, partsPort],
  }: { listen: string; announce: string; ports: readonly number[] },
): Promise<void> {
  const provider = market.provider(index);
  const file = join(provider.nodeDir, "node.yaml");
  const address = (host: string): string => `/ip4/${host}/tcp/${peerPort}`;
  const moved = { listen: [address(listen)], announce: [address(announce)], partsHost: listen, partsPort };
  await stopProcess(processOf(market, provider));
  await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, "utf8")), ...moved }));
  await startDaemon(market.state, provider);
  await until("the node's new address", async () => {
    const entry = await market.session.market.directory.lookUp(provider.operator.address, 0);
    return entry?.multiaddrs.includes(address(announce)) === true;
  });
}

/** Runs a task file at one provider to its end, and returns the seconds until that had the inputs. */
async function timedRun(consumer: Consumer, path: string, provider: number): Promise<[Run, number]> {
  const { market, links, key, runs: store } = consumer.session;
  const task = await consumer.load(path);
  const without = consumer.record.providers
    .filter((_, at) => at !== provider)
    .map(({ operator }) => operator.address);
  const { offers } = await findOffers({ market, links, task, without });
  const began = performance.now();
  let seconds = 0;
  const onProgress = ({ step }: { readonly step: string }): void => {
    if (step === "sending") seconds = (performance.now() - began) / 1000;
  };
  const run = await startRun({ market, links, key, store, task, offers, onProgress });
  await consumer.until(run, ({ kind }) => kind === "over");
  return [run, seconds];
}

async function nodeToNode(consumer: Consumer, folder: string): Promise<number> {
  const path = join(folder, "next.yaml");
  const fields = { inputs: ["run://far/images"], resources: { storage: "4Gi" } };
  await writeFile(path, JSON.stringify(smallTask("next", "ls images | wc -l", fields)));
  const [, seconds] = await timedRun(consumer, path, 1);
  return seconds;
}

async function upAndDown(consumer: Consumer, folder: string, megabytes: number): Promise<Directions> {
  const { market, links, key } = consumer.session;
  const [run, upload] = await timedRun(consumer, join(folder, "task.yaml"), 0);
  const result = join(folder, "result");
  const began = performance.now();
  await fetchRun({ market, links, key, run, sink: await folderSink(result) });
  const download = (performance.now() - began) / 1000;
  await requireFiles(join(result, "output", "images"), megabytes);
  await rm(result, { recursive: true });
  say(`${megabytes} MB: ${rounded(upload)} s up, ${rounded(download)} s down`);
  return { upload, download };
}

async function requireFiles(folder: string, megabytes: number): Promise<void> {
  const { length } = await readdir(folder);
  if (length * FILE_BYTES !== megabytes * 1e6) throw new Error(`Only ${length} files arrived.`);
}

async function tarThroughSsh(folder: string): Promise<Directions> {
  await using server = await startOpenSsh(join(folder, "sshd"), Line.server);
  const seconds = async (script: string): Promise<number> => {
    const began = performance.now();
    const args = ["-o", "pipefail", "-ec", script, "-", ...server.ssh, server.host];
    await runCommand("bash", args, { cwd: folder });
    return (performance.now() - began) / 1000;
  };
  return {
    upload: await seconds('mkdir far; tar c images | "$@" "tar x -C $PWD/far"'),
    download: await seconds('mkdir back; "$@" "tar c -C $PWD/far images" | tar x -C back'),
  };
}
