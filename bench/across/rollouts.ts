import { loadavg } from "node:os";
import { join } from "node:path";
import { privateHostsOf } from "../../devnet/market/src/private-hosts.ts";
import { indexHostsOf } from "../../packages/client/src/node/package-index.ts";
import { leaveMemory } from "../../test/kit/free-memory.ts";
import { outputHere } from "../../test/kit/in-process.ts";
import type { User } from "../../test/kit/user.ts";
import { cleanedUp } from "../clean-up.ts";
import { openLocalMarket } from "../local-market.ts";
import { markdownTable, type Report, rounded, say } from "../report.ts";
import { Line } from "./line.ts";
import { moveBehindLine } from "./market-on-line.ts";

const EXAMPLE = join(import.meta.dirname, "../../examples/rl/task.yaml");
const LINE = { mbit: 100, roundTripMs: 50 };
/** The example's own width, and that of `across/training`. */
const WIDTHS = [64, 512] as const;
/** They include the start of TRL's rollout process. */
const WARM_UP_STEPS = 10;
/** A model that has solved the task gets equal rewards, and TRL drops such rollouts, which would lengthen the steps. */
const LEARNING_RATE = 1e-6;
const SERVERS = ["rollout-0", "rollout-1"];

/** Measures `examples/rl` with its two rollout servers behind a long line, and beside the trainer. */
export async function measureRollouts(steps = 100): Promise<Report> {
  const hosts = await privateHostsOf((await indexHostsOf(process.env)) ?? []);
  await using _ = await cleanedUp(() => Line.open(LINE));
  await using market = await openLocalMarket({ providers: 2, images: ["torch"], hosts });
  await moveBehindLine(market);
  // The second provider is cheaper for tasks without GPUs. It has room for both servers, but not for the trainer.
  await leaveMemory(market.provider(1), 1536);
  const rollouts: Record<string, Awaited<ReturnType<typeof compare>>> = {};
  for (const width of WIDTHS)
    rollouts[`width${width}`] = await compare(market.user, market.provider(0).operator.address, width, steps);
  const columns = Object.values(rollouts);
  const row = (title: string, key: keyof (typeof columns)[number]) => [
    title,
    ...columns.map((one) => one[key]),
  ];
  const table = markdownTable(
    ["", ...WIDTHS.map((width) => `model of width ${width}`)],
    [
      row("speed over the link / speed at one provider", "speedRatio"),
      row("seconds per step, over the link", "stepSeconds"),
      row("the same at one provider", "localStepSeconds"),
      row("share of time that the trainer waits, over the link", "waitShare"),
      row("the same at one provider", "localWaitShare"),
      row("one sync to one server, kB", "syncKB"),
      row("all traffic to both servers per step, kB", "sentKB"),
      row("all traffic from them per step, kB", "receivedKB"),
    ],
  );
  const method = `These are paid runs of \`examples/rl\`, with TRL's trainer and two stand-ins for vLLM, which share this machine's cores. Each model trains once with the servers at a second provider, over ${LINE.mbit} Mbit/s with a ${LINE.roundTripMs} ms round trip, and once with all roles at one. Times are TRL's own, over ${steps} steps after the first ${WARM_UP_STEPS}, with a learning rate so low that all steps need equally many rollouts. Waiting covers rollouts and syncs, and each step syncs an adapter of rank 8. Traffic is counted on the link, with all headers. The machine's load average was ${rounded(loadavg()[0] ?? 0, 0)}.`;
  return { figures: { rollouts }, section: { title: "Rollouts at another provider", table, method } };
}

async function compare(user: User, trainersNode: string, width: number, steps: number) {
  const env = [`WIDTH=${width}`, `STEPS=${WARM_UP_STEPS + steps}`, `LEARNING_RATE=${LEARNING_RATE}`];
  const flags = env.flatMap((variable) => ["--env", variable]);
  const local = await train(user, [...flags, "--only", trainersNode]);
  const remote = await train(user, flags);
  if (remote.sentBytes < remote.loadedBytes || local.sentBytes > local.loadedBytes / 2)
    throw new Error(`The servers were at the wrong provider: ${JSON.stringify({ local, remote })}`);
  const kBPerStep = (bytes: number) => rounded(bytes / (WARM_UP_STEPS + steps) / 1000, 0);
  return {
    speedRatio: rounded(local.stepSeconds / remote.stepSeconds),
    stepSeconds: rounded(remote.stepSeconds, 3),
    localStepSeconds: rounded(local.stepSeconds, 3),
    waitShare: rounded(remote.waitShare),
    localWaitShare: rounded(local.waitShare),
    syncKB: rounded(remote.syncBytes / 1000, 0),
    sentKB: kBPerStep(remote.sentBytes),
    receivedKB: kBPerStep(remote.receivedBytes),
  };
}

const sumOf = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0);

async function train(user: User, flags: readonly string[]) {
  const traffic = () => Promise.all([Line.bytesFrom(0), Line.bytesFrom(1)]);
  const before = await traffic();
  const log = await user.run("run", EXAMPLE, ...flags);
  const after = await traffic();
  // Each line has the means of five steps.
  const lines = [...log.matchAll(/^step (\d+) reward \S+ seconds (\S+) waited (\S+)$/gm)].filter(
    ([, step]) => Number(step) > WARM_UP_STEPS,
  );
  const lastJoin = log.lastIndexOf(" has joined");
  if (SERVERS.some((name) => !log.includes(`${name} has joined`)) || lastJoin > (lines[0]?.index ?? 0))
    throw new Error(`A server has missed measured steps:\n${log}`);
  const seconds = sumOf(lines.map((line) => Number(line[2])));
  const logs = await Promise.all(SERVERS.map((name) => outputHere(user, "logs", `rl-${name}`)));
  const loads = [...logs.join("\n").matchAll(/^pool: loaded \S+ ([\d,]+) bytes/gm)];
  const sizes = loads.map(([, size = ""]) => Number(size.replaceAll(",", "")));
  const figures = {
    stepSeconds: seconds / lines.length,
    waitShare: sumOf(lines.map((line) => Number(line[3]))) / seconds,
    loadedBytes: sumOf(sizes),
    syncBytes: sumOf(sizes) / sizes.length,
    sentBytes: after[0] - before[0],
    receivedBytes: after[1] - before[1],
  };
  say(JSON.stringify(figures));
  return figures;
}
