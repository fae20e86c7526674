/** Many small jobs on Slurm, on a light market and on Kubernetes. */
import { markdownTable, type Report, rounded, say } from "../report.ts";
import { startDekuper } from "./dekuper.ts";
import type { Scheduler } from "./scheduler.ts";
import { startSlurm, TUNINGS, type Tuning } from "./slurm.ts";
import { billedShare, gpuShare, trialsPerMinute, waitingCost } from "./workloads.ts";

const FULL_SIZE = 1_000;

/** Returns each tuning's trials a minute, the best first. */
async function compareTunings(trials: number): Promise<(readonly [Tuning, number])[]> {
  const rates: (readonly [Tuning, number])[] = [];
  for (const tuning of Object.keys(TUNINGS) as Tuning[]) {
    await using slurm = await startSlurm(tuning);
    rates.push([tuning, await trialsPerMinute(slurm, trials)]);
  }
  return rates.sort(([, one], [, other]) => other - one);
}

/** `size` is the number of trials and of waiting jobs. The other workloads shrink with it. */
export async function measureManyJobs(size = FULL_SIZE): Promise<Report> {
  const scaled = (count: number): number => 8 * Math.ceil((count * size) / FULL_SIZE / 8);
  const [probes, shareJobs, billedJobs] = [scaled(48), scaled(48), scaled(200)];
  say("Slurm's tunings");
  const tunings = await compareTunings(probes);
  const [[best] = ["defaults" as const]] = tunings;
  await using slurm = await startSlurm(best);
  await using light = await startDekuper("light");
  await using kubernetes = await startDekuper("kubernetes");
  const schedulers = [slurm, light, kubernetes];
  const measure = async <Value>(
    what: string,
    isAtOnce: boolean,
    run: (one: Scheduler) => Promise<Value>,
  ): Promise<Value[]> => {
    const values: Value[] = isAtOnce ? await Promise.all(schedulers.map(run)) : [];
    if (!isAtOnce) for (const one of schedulers) values.push(await run(one));
    say(`${what}: ${JSON.stringify(values)}`);
    return values;
  };
  const trials = await measure("trials", false, (one) => trialsPerMinute(one, size));
  const list = await measure("a list", true, (one) => gpuShare(one, "list", shareJobs, 15));
  const loop = await measure("a loop", false, (one) => gpuShare(one, "loop", shareJobs, 15));
  const billed = await measure("billing", true, (one) => billedShare(one, billedJobs, 10));
  // Waiting is the client's work, whatever the market. It leaves the GPUs taken, so it comes last.
  const waiting = await measure("waiting", false, async (one) =>
    one === kubernetes ? undefined : waitingCost(one, size),
  );
  const row = (title: string, values: readonly (number | undefined)[]): string[] => [
    title,
    ...values.map((value) => value?.toLocaleString("en") ?? ""),
  ];
  const toSlurm = (values: readonly number[]) =>
    values.map((value, at) => (at > 0 ? rounded(value / (values[0] ?? 1)) : undefined));
  const table = markdownTable(
    ["Eight GPUs", ...schedulers.map(({ name }) => name)],
    [
      row(`${size.toLocaleString("en")} trials of one line, per minute`, trials),
      row("the same / Slurm", toSlurm(trials)),
      row(`share of GPU time in use: a list of ${shareJobs} jobs of 15 s`, list),
      row("the same from a shell loop", loop),
      row(`billed time / work: a list of ${billedJobs} jobs of 10 s`, billed),
      row(
        "one submission, ms",
        waiting.map((one) => one?.submitMs),
      ),
      row(
        `${size.toLocaleString("en")} waiting jobs, MiB`,
        waiting.map((one) => one?.memoryMiB),
      ),
      row(
        "the same, % of a core",
        waiting.map((one) => one?.corePercent),
      ),
    ],
  );
  const tried = tunings.map(([name, rate]) => `${rate} with ${name}`).join(", ");
  const method = `Debian's Slurm ${slurm.version} has one node with counted GPUs, and each market one provider with simulated ones. Jobs only sleep or print, and a clock runs from the first command until the last log is on the user's disk. Slurm gets the best of four tunings, two of which follow its guide to high throughput: on ${probes} trials, it ran ${tried} a minute. It has no cgroups and no accounting, copies no files and signs nothing. The lists run side by side, and all else one after another. Waiting jobs are weighed in Slurm's daemons and in the user's supervisor, as proportional set size.`;
  const figures = { tunings: Object.fromEntries(tunings), trials, list, loop, billed, waiting };
  return { figures, section: { title: "Many small jobs", table, method } };
}
