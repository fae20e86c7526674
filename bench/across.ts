import { runCommand } from "../devnet/kubernetes/src/machine/command.ts";
import { NetworkFixture } from "../test/lib/network-fixture.ts";
import { root } from "../test/lib/run-suite.ts";
import { measureAllReduce, measureRecovery } from "./across/clusters.ts";
import { Line } from "./across/line.ts";
import { Trainings } from "./across/trainings.ts";
import { markdownTable, type Report, rounded } from "./report.ts";

/** A line between continents, the same as in the test of the doors. */
const LINE = { mbit: 100, roundTripMs: 50 };
const TRAINING = { WIDTH: "512", SYNCS: "10", LOCAL_STEPS: "50" };

/** Measures the links between providers, and a training across them. */
export async function measureAcross(): Promise<Report> {
  const json = {
    ...(await measureClusters()),
    wan: await measureLongLine(),
    diloco: await measureDiloco(),
  };
  const { link, wan, diloco, recovery, claims } = json;
  const table = markdownTable(
    ["", "measured", "aim"],
    [
      ["all-reduce between two clusters on one machine, MB/s", link.mbPerSecond, ""],
      ["the same / one plain TLS connection", link.ratio, "at least 0.5"],
      ["the same in overlapping buckets of 25 MiB, as DDP sends them", link.bucketsRatio, ""],
      ["one stream through agents and doors / one plain TLS connection", link.streamRatio, ""],
      ["share that workers use of a long line", wan.ratio, "at least 0.85"],
      ["`train-across` over that line: time that is not lost to syncs", diloco.computeShare, "at least 0.9"],
      ["its final loss / that of the same steps at one provider", diloco.lossRatio, "at most 1.05"],
      ["a killed provider to the first sync of its replacement, s", recovery.seconds, "under 180"],
      [`late ones of ${claims.of} claims and heartbeats while the link is saturated`, claims.late, "0"],
    ],
  );
  const note = `The all-reduce counts both directions, and takes turns with the TLS connection. The long line has ${LINE.mbit} Mbit/s and a round trip of ${LINE.roundTripMs} ms. A sync moves ${diloco.syncMB} MB.`;
  return { name: "across", title: "Training across providers", table: `${table}\n\n${note}`, json };
}

async function measureClusters() {
  await using network = await NetworkFixture.open({
    providers: 3,
    images: ["busybox", "torch"],
    isUnhurried: true,
  });
  const seconds = await measureRecovery(network);
  const texts: string[] = [];
  const baseline = async () => texts.push(await measureDoors("Link", 1));
  const { whole, buckets, claims } = await measureAllReduce(network, baseline);
  const mean = (pattern: RegExp) =>
    texts.reduce((sum, text) => sum + figure(text, pattern) / texts.length, 0);
  const [tls, streamRatio] = [Math.round(mean(/([\d.]+) TLS-MB\/s/)), rounded(mean(/([\d.]+) of-TLS/))];
  const [ratio, bucketsRatio] = [rounded(whole / tls), rounded(buckets / tls)];
  const link = { mbPerSecond: whole, tlsMbPerSecond: tls, ratio, bucketsRatio, streamRatio };
  return { link, recovery: { seconds }, claims };
}

async function measureLongLine() {
  return { ratio: figure(await measureDoors("LongLine", 1), /([\d.]+) of-line/) };
}

/** Runs a benchmark of the doors. */
const measureDoors = (name: string, rounds: number) =>
  runCommand(
    "go",
    ["test", "-run", "^$", "-bench", `^Benchmark${name}$`, "-benchtime", `${rounds}x`, "./internal/net/door"],
    { cwd: `${root}/agent` },
  );

function figure(text: string, pattern: RegExp): number {
  const value = Number(pattern.exec(text)?.[1]);
  if (Number.isNaN(value)) throw new Error(`There is no ${pattern} in:\n${text}`);
  return rounded(value);
}

/** Trains with two processes at each of two providers, and with the same four at one. */
async function measureDiloco() {
  await using trainings = await Trainings.open();
  await using _ = await Line.open(LINE);
  const across = await trainings.train({ providers: 2, processes: 2, env: TRAINING });
  const alone = await trainings.train({ providers: 1, processes: 4, env: TRAINING });
  return {
    computeShare: rounded(across.computeShare),
    lossRatio: rounded(across.loss / alone.loss),
    loss: { across: rounded(across.loss), alone: rounded(alone.loss) },
    syncMB: rounded(across.syncMB),
  };
}
