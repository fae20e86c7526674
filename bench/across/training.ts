import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Run } from "@dekuper/client";
import { METRICS_FILE, readMetrics } from "@dekuper/protocol";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import type { NetworkFixture, TestResult } from "../../test/lib/network-fixture.ts";
import { cleanedUp } from "../clean-up.ts";
import { openMarketWithClient } from "../local-market.ts";
import { markdownTable, numberIn, type Report, rounded, say } from "../report.ts";
import { Line } from "./line.ts";

/** A line between continents. */
const LINE = { mbit: 100, roundTripMs: 50 };
const TRAINING = { WIDTH: 512, LOCAL_STEPS: 50 };
const STREAM_MIB = 60;

/** Worker 1 sends to worker 0, which prints the bytes per second. */
const STREAM = `import os, socket, time
if os.environ["NODE_RANK"] == "0":
    peer, _ = socket.create_server(("worker-0", 5000)).accept()
    since, count = time.monotonic(), 0
    while data := peer.recv(2**20): count += len(data)
    print(count / (time.monotonic() - since), "bytes a second")
    peer.close()
else:
    while (peer := socket.socket()).connect_ex(("worker-0", 5000)): time.sleep(0.2)
    peer.sendall(bytes(${STREAM_MIB} * 2**20))
    peer.shutdown(socket.SHUT_WR)
    peer.recv(1)
`;
const COUNT_PARAMETERS = `python -c 'import torch; print(sum(map(torch.numel, torch.load("/output/model.pt").values())), "parameters")'`;

/** Measures paid runs at two providers with a long line between them: one stream, and `examples/train-across`. */
export async function measureTraining(syncs = 10): Promise<Report> {
  await using _ = await cleanedUp(() => Line.open(LINE));
  await using network = await openMarketWithClient({ providers: 2, images: ["busybox", "torch"] });
  await moveBehindLine(network);
  const wan = { ratio: await measureStream(network) };
  const diloco = await measureDiloco(network, syncs);
  const table = markdownTable(
    ["", "measured", "aim"],
    [
      ["share of the line that one connection between two workers uses", wan.ratio, "at least 0.85"],
      ["`train-across`: share of the time that is not lost to syncs", diloco.computeShare, "at least 0.9"],
      ["its final loss / that of the same steps at one provider", diloco.lossRatio, "at most 1.05"],
    ],
  );
  const method = `Paid runs at two providers, through their agents, mesh relays and daemons. The line between them has ${LINE.mbit} Mbit/s and a round trip of ${LINE.roundTripMs} ms. The model is tiny: ${rounded(diloco.parameters / 1e6)} million parameters (\`WIDTH: ${TRAINING.WIDTH}\`), on the CPUs of four workers. Each of ${syncs} syncs moves ${diloco.syncMB} MB and takes ${diloco.syncSeconds} s, after ${TRAINING.LOCAL_STEPS} steps that take ${diloco.trainSeconds} s. A larger model or a GPU needs more steps between syncs for the same share.`;
  return { figures: { wan, diloco }, section: { title: "Training across providers", table, method } };
}

/** Restarts each daemon with its `links` at one end of the line. */
async function moveBehindLine(network: NetworkFixture): Promise<void> {
  const moving = network.record.providers.map(async (provider, at) => {
    const file = join(provider.nodeDir, "node.yaml");
    const config = JSON.parse(await readFile(file, "utf8")) as { links: object };
    await stopProcess(network.process(`${provider.name} daemon`));
    await writeFile(file, JSON.stringify({ ...config, links: { ...config.links, ...Line.ends[at] } }));
    await startDaemon(network.state, provider);
  });
  await Promise.all(moving);
}

/** Returns the share of the line that a connection uses, from its start. */
async function measureStream(network: NetworkFixture): Promise<number> {
  const run = await network.start({
    script: "python stream.py",
    inputs: { "stream.py": STREAM },
    resources: { memory: "256Mi" },
    more: { template: "pytorch", providers: 2 },
  });
  const { log } = await resultOverLine(network, run);
  return rounded(numberIn(log, /^([\d.]+) bytes a second$/m) / ((LINE.mbit * 1e6) / 8));
}

/** Trains with two workers at each of two providers, and with the same four at one. */
async function measureDiloco(network: NetworkFixture, syncs: number) {
  const task = {
    env: { OMP_NUM_THREADS: 1, GLOO_SOCKET_IFNAME: "eth0", SYNCS: syncs, ...TRAINING },
    resources: { cpu: 1, memory: "1Gi", storage: "1Gi", duration: "1h" },
  };
  const across = figuresOf(await resultOverLine(network, await network.startExample("train-across", task)));
  say("the same at one provider");
  const command = `torchrun train.py && if [ $NODE_RANK = 0 ]; then ${COUNT_PARAMETERS}; fi`;
  const result = await network.result(
    await network.startExample("train-across", { ...task, providers: 1, command }),
  );
  const alone = figuresOf(result);
  return {
    computeShare: rounded(across.trainSeconds / (across.trainSeconds + across.syncSeconds)),
    lossRatio: rounded(across.loss / alone.loss),
    loss: { across: rounded(across.loss), alone: rounded(alone.loss) },
    syncMB: rounded(across.syncMB),
    syncSeconds: rounded(across.syncSeconds),
    trainSeconds: rounded(across.trainSeconds),
    parameters: numberIn(result.log, /^(\d+) parameters$/m),
  };
}

/** Shows a run's log, and fetches its result. Throws unless its providers have seen the line's round trip between them. */
async function resultOverLine(network: NetworkFixture, run: Run): Promise<TestResult> {
  let roundTripMs = 0;
  await network.until(run, (event) => {
    if (event.kind === "status") roundTripMs = event.sites[0]?.links?.[0]?.roundTripMs ?? roundTripMs;
    if (event.kind === "log" && event.rank === 0) process.stderr.write(event.bytes);
    return event.kind === "over";
  });
  if (roundTripMs < LINE.roundTripMs)
    throw new Error(`The run did not use the line: its round trip was ${roundTripMs} ms.`);
  return network.result(run);
}

/** Reads worker 0's metrics: the final loss, and the means of a sync and of the steps before it. */
function figuresOf({ output, log }: TestResult) {
  if (!output.has("model.pt")) throw new Error(`The training did not finish:\n${log}`);
  const metrics = readMetrics(output.get(METRICS_FILE) ?? "");
  const valuesOf = (name: string) => (metrics.get(name) ?? []).map(({ value }) => value);
  const meanOf = (name: string) => valuesOf(name).reduce((sum, value, _, all) => sum + value / all.length, 0);
  return {
    loss: valuesOf("loss").at(-1) ?? Number.NaN,
    syncMB: meanOf("syncMB"),
    syncSeconds: meanOf("syncSeconds"),
    trainSeconds: meanOf("trainSeconds"),
  };
}
