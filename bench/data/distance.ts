import { randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fetchRun, findOffers, type Run, startRun } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import { freePort } from "../../devnet/market/src/ports.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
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

/** Seconds for the same files in each direction. */
type Times = Readonly<Record<"upload" | "download", number>>;

/** Measures how distance slows the transfer of a data set with small files. */
export async function measureDistance(megabytes = 640): Promise<Report> {
  await using market = await openLocalMarket({ mode: "light", providers: 1 });
  const folder = market.state.path("distance");
  const small = Math.ceil(megabytes / 10);
  const ports = [await freePort(), await freePort()] as const;
  const perRoundTrip = async (size: number): Promise<Times> => {
    const times = await roundTrip(await market.consumer(), await writeDataSet(folder, size), size);
    const inTrips = (seconds: number): number => rounded(size / (seconds / (RELAY.roundTripMs / 1000)));
    return { upload: inTrips(times.upload), download: inTrips(times.download) };
  };

  using _relay = await startDelayRelay({ ...RELAY, ports });
  await moveProvider(market, { listen: RELAY.to, announce: RELAY.from, ports });
  const trips = { small: await perRoundTrip(small), large: await perRoundTrip(megabytes) };

  await using _line = await Line.open(LINE);
  await moveProvider(market, { ...Line.server, ports });
  const ours = await roundTrip(await market.consumer(), folder, megabytes);
  const tar = await tarThroughSsh(folder);
  const ratio = {
    upload: rounded(ours.upload / tar.upload),
    download: rounded(ours.download / tar.download),
  };

  const row = (name: string, { upload, download }: Times) => [name, rounded(upload), rounded(download)];
  const table = markdownTable(
    ["", "upload", "download"],
    [
      row(`MB per round trip, ${small} MB`, trips.small),
      row(`MB per round trip, ${megabytes} MB`, trips.large),
      row(`seconds for ${megabytes} MB at ${LINE.mbit} Mbit/s and ${LINE.roundTripMs} ms`, ours),
      row("the same with `tar` through `ssh`", tar),
      row("Dekuper's time / that of `tar`", ratio),
    ],
  );
  const method = `A paid run copies its inputs, files of 100 kB, into its result. The upload is timed from the SDK's \`startRun\` until the node has confirmed the last file, and the download is a whole \`fetchRun\`, so both include their first requests and new connections. Round trips are seconds on a line of ${RELAY.roundTripMs} ms without a limit on bandwidth and without TCP's slow start. The other line carries real TCP packets.`;
  return {
    figures: { distance: { trips, ours, tar, ratio } },
    section: { title: "Distant providers", table, method },
  };
}

async function writeDataSet(folder: string, megabytes: number): Promise<string> {
  await rm(folder, { recursive: true, force: true });
  await mkdir(join(folder, "images"), { recursive: true });
  for (let at = 0; at < (megabytes * 1e6) / FILE_BYTES; at++)
    await writeFile(join(folder, "images", `${at}.jpg`), randomBytes(FILE_BYTES));
  const fields = { inputs: ["images"], resources: { storage: "4Gi" }, output: { maxSize: "1Gi" } };
  await writeFile(
    join(folder, "task.yaml"),
    JSON.stringify(smallTask("far", "cp -r images /output", fields)),
  );
  return folder;
}

/** Restarts the daemon at another address, and waits until the chain has that. */
async function moveProvider(
  market: TestMarket,
  {
    listen,
    announce,
    ports: [peerPort, partsPort],
  }: { listen: string; announce: string; ports: readonly number[] },
): Promise<void> {
  const provider = market.provider(0);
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

async function roundTrip(consumer: Consumer, folder: string, megabytes: number): Promise<Times> {
  const { market, links, key, runs: store } = consumer.session;
  const task = await consumer.load(join(folder, "task.yaml"));
  const { offers } = await findOffers({ market, links, task });
  let began = performance.now();
  let upload = 0;
  const onProgress = ({ step }: { readonly step: string }): void => {
    if (step === "sending") upload = (performance.now() - began) / 1000;
  };
  const run: Run = await startRun({ market, links, key, store, task, offers, onProgress });
  await consumer.until(run, ({ kind }) => kind === "over");
  const result = join(folder, "result");
  began = performance.now();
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

async function tarThroughSsh(folder: string): Promise<Times> {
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
