import { testChainAt } from "../packages/client/test/chain.ts";
import { aUser, repeatRun } from "./kept-history.ts";
import { openLocalMarket } from "./local-market.ts";
import type { Project } from "./project.ts";
import { markdownTable, numberIn, quantile, type Report } from "./report.ts";

const FEW_RUNS = 100;
const REPEATS = 3;
const COMMANDS = ["show small", "show small --json", "list", "stop small"];

/** Compares the CPU time of commands for an account with `runs` ended runs and for one with few. */
export async function measureHistory(runs = 10_000): Promise<Report> {
  await using market = await openLocalMarket({ providers: 1 });
  const chain = testChainAt(market.record.network, market.record.accounts.deployer.privateKey);
  const withRuns = async (name: string, count: number): Promise<Project> => {
    const user = await aUser(market, chain, name);
    await user.project.editAndRun();
    await repeatRun(chain, user, count);
    await user.project.run("list"); // fills the caches
    return user.project;
  };
  const [few, many] = [await withRuns("few", FEW_RUNS), await withRuns("many", runs)];
  const rows: [command: string, few: number, many: number, ratio: number][] = [];
  for (const command of COMMANDS) {
    const times: [number[], number[]] = [[], []];
    for (let round = 0; round < REPEATS; round++)
      for (const [at, project] of [few, many].entries()) times[at]?.push(await cpuMsOf(project, command));
    const [small, large] = [quantile(times[0], 0.5), quantile(times[1], 0.5)];
    rows.push([command, small, large, Number((large / small).toFixed(2))]);
  }
  const table = markdownTable(
    ["CPU time, ms", `${FEW_RUNS} runs`, `${runs.toLocaleString("en")} runs`, "ratio"],
    rows.map(([command, ...figures]) => [`\`dekuper ${command}\``, ...figures]),
  );
  const method = `Each account's runs are copies of one real run, with their own orders and records. All have ended, and none is managed. Medians of ${REPEATS}, in turns, with warm caches.`;
  const figures = Object.fromEntries(rows.map(([command, , , ratio]) => [command, ratio]));
  return { figures, section: { title: "Commands after many runs", table, method } };
}

async function cpuMsOf(project: Project, command: string): Promise<number> {
  const output = await project
    .shell(`TIMEFORMAT='user %U system %S'; { time dekuper ${command}; } 2>&1`)
    .output();
  return Math.round(1000 * (numberIn(output, /^user ([\d.]+)/m) + numberIn(output, / system ([\d.]+)$/m)));
}
