/** Replays the same day of a lab on Slurm and on a light market, whose provider keeps a queue as a workstation does. */
import { uptime } from "node:os";
import { Random } from "../../packages/client/test/simulation/random.ts";
import { markdownTable, numberIn, quantile, type Report, rounded } from "../report.ts";
import { startDekuper } from "./dekuper.ts";
import { GPUS, type Job, type Scheduler } from "./scheduler.ts";
import { startSlurm } from "./slurm.ts";
import { logsWhenDone, runScript } from "./workloads.ts";

/** Each member's share of the jobs, how many it submits at a time, their GPUs, and their median length. */
const MEMBERS = [
  { habit: "large sweeps", share: 0.5, burst: 50, gpus: [1], seconds: 3 },
  { habit: "small sweeps", share: 0.24, burst: 12, gpus: [1], seconds: 3 },
  { habit: "debugging", share: 0.12, burst: 1, gpus: [1], seconds: 2 },
  { habit: "evaluations", share: 0.08, burst: 4, gpus: [1, 2], seconds: 3 },
  { habit: "fine-tuning", share: 0.04, burst: 1, gpus: [2, 4], seconds: 6 },
  { habit: "pretraining", share: 0.02, burst: 1, gpus: [4, 8], seconds: 10 },
] as const;
/** The spread of the lengths' logarithms. */
const SIGMA = 0.7;
/** The share of the day's GPU time that the jobs need. */
const LOAD = 0.8;

/** Sleeps until a time in milliseconds. */
const PAUSE = 'pause() { ms=$(($1 - $(date +%s%3N))); [ $ms -le 0 ] || sleep "$ms"e-3; }';

interface TimedJob extends Job {
  readonly seconds: number;
  /** When it is submitted, in seconds from the start of the day. */
  readonly at: number;
}

/** Draws each member's jobs, in the order of their submission. */
function drawDay(count: number): {
  readonly members: readonly TimedJob[][];
  readonly seconds: number;
  readonly work: number;
} {
  const random = new Random(1);
  const normal = (): number =>
    Math.sqrt(-2 * Math.log(1 - random.next())) * Math.cos(2 * Math.PI * random.next());
  const drawn = MEMBERS.map(({ share, burst, gpus, seconds }) => {
    const length = Math.ceil(share * count);
    const starts = Array.from({ length: Math.ceil(length / burst) }, () => random.next()).sort(
      (one, other) => one - other,
    );
    return Array.from({ length }, (_, index) => ({
      gpus: random.pick(gpus),
      seconds: rounded(seconds * Math.exp(SIGMA * normal()), 1),
      share: starts[Math.floor(index / burst)] ?? 0,
    }));
  });
  const work = drawn.flat().reduce((sum, { gpus, seconds }) => sum + gpus * seconds, 0);
  const day = work / GPUS / LOAD;
  const members = drawn.map((jobs) =>
    jobs.map(({ gpus, seconds, share }, index) => ({
      name: `job-${index}`,
      // Pods and Slurm's jobs share this machine's uptime, which every image can read.
      command: `echo job ${index} $(cat /proc/uptime); sleep ${seconds}; echo done`,
      limitMinutes: Math.ceil((2 * seconds) / 60),
      at: share * day,
      ...{ gpus, seconds },
    })),
  );
  return { members, seconds: day, work };
}

/** Returns each member's waits in seconds, from the time at which it meant to submit, and when the last log arrived. */
async function replay(
  scheduler: Scheduler,
  day: readonly TimedJob[][],
): Promise<{ waits: number[][]; seconds: number }> {
  const members = await Promise.all(day.map(async (jobs) => ({ jobs, member: await scheduler.member() })));
  const [began, beganAt] = [uptime(), Date.now()];
  const waits = await Promise.all(
    members.map(async ({ jobs, member }) => {
      const lines = jobs.map(
        (job) => `pause ${Math.round(beganAt + 1000 * job.at)}; ${member.submit(job, "day")}`,
      );
      await runScript(member, [PAUSE, ...lines].join("\n"));
      return (await logsWhenDone(member, "day", jobs.length)).map(
        (log) => numberIn(log, /^job \d+ (\S+)/m) - began - (jobs[numberIn(log, /^job (\d+)/m)]?.at ?? 0),
      );
    }),
  );
  return { waits, seconds: uptime() - began };
}

export async function measureLabDay(count = 500): Promise<Report> {
  const day = drawDay(count);
  await using slurm = await startSlurm("backfill without delays");
  await using light = await startDekuper("light");
  const replays = await Promise.all([slurm, light].map((one) => replay(one, day.members)));
  const waitsOf = (index: number) =>
    replays.flatMap(({ waits }) => [0.5, 0.95].map((q) => quantile(waits[index] ?? [], q)));
  const table = markdownTable(
    ["Wait of each member, s", "jobs", "Slurm, median", "p95", "light market, median", "p95"],
    MEMBERS.map(({ habit, gpus }, index) => [
      `${habit}, ${gpus.join(" or ")} GPU${gpus.at(-1) === 1 ? "" : "s"}`,
      day.members[index]?.length ?? 0,
      ...waitsOf(index),
    ]),
  );
  const [theirs, ours] = replays.map(({ seconds }) => Math.round(seconds));
  const median = quantile(
    day.members.flat().map(({ seconds }) => seconds),
    0.5,
  );
  const method = `Six members submit sleeping jobs one by one for ${Math.round(day.seconds)} s, which need ${100 * LOAD} % of the eight GPUs' time. The last log arrives after ${theirs} s on Slurm, and ${ours} s on Dekuper. Lengths are drawn from a fixed seed, with a median of ${median} s, so launches weigh far more than in a real day. Both replays run side by side. Slurm backfills, but without its accounting database it has no fair shares and serves jobs in order; Dekuper serves [the member with the fewest GPUs](../guides/queue.md#who-goes-first).`;
  const figures = { seconds: [theirs, ours], waits: MEMBERS.map((_, index) => waitsOf(index)) };
  return { figures, section: { title: "A lab's day", table, method } };
}
