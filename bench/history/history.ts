import { openLocalMarket } from "../local-market.ts";
import { markdownTable, quantile, type Report, rounded, say } from "../report.ts";
import { type History, historyOf } from "./accounts.ts";
import { COMMAND_PROBES, PYTHON_PROBES } from "./commands.ts";
import { pageProbes } from "./pages.ts";
import type { Cost, Probe } from "./probe.ts";
import { SDK_PROBES } from "./sdk.ts";

const FEW_RUNS = 10;

/** Times the commands, the calls of both SDKs and the app's pages for an account with `runs` ended runs, and for one with few. */
export async function measureHistory(runs = 10_000, rounds = 2): Promise<Report> {
  await using stack = new AsyncDisposableStack();
  const market = stack.use(await openLocalMarket({ mode: "light", providers: 1 }));
  const histories = [await historyOf(market, FEW_RUNS), await historyOf(market, runs)] as const;
  const pages = await pageProbes(stack, market.record.network);
  const rows = await measureInTurns(
    [...COMMAND_PROBES, ...SDK_PROBES, ...PYTHON_PROBES, ...pages],
    histories,
    rounds,
  );
  const many = `${runs.toLocaleString("en")} runs`;
  const table = markdownTable(
    ["Milliseconds", `${FEW_RUNS} runs`, many, "ratio", `CPU, ${FEW_RUNS} runs`, `CPU, ${many}`],
    rows.map(({ label, few, many }) => [
      label,
      few.wall,
      many.wall,
      rounded(many.wall / few.wall, 1),
      few.cpu,
      many.cpu,
    ]),
  );
  const method = `Both accounts use one light market. Their runs are copies of one real run, with the same name, and each has its own order, record and result folder in one project. Each figure is the lower median of ${rounds} rounds, in turns; the first round also fills the caches. \`market show\` and \`/network\` are about the market, so both columns have all its tasks. A page is timed in a new tab until it shows its data, in a browser that got only the key. CPU time is that of the caller or of the page's main thread, without the chain, the provider and the background supervisor.`;
  const figures = Object.fromEntries(rows.map(({ label, ...costs }) => [label.replaceAll("`", ""), costs]));
  return { figures, section: { title: "Commands, calls and pages after many runs", table, method } };
}

async function measureInTurns(
  probes: readonly Probe[],
  [few, many]: readonly [History, History],
  rounds: number,
): Promise<{ label: string; few: Cost; many: Cost }[]> {
  const rows = probes.map((probe) => ({ ...probe, few: [] as Cost[], many: [] as Cost[] }));
  for (let round = 1; round <= rounds; round++)
    for (const row of rows) {
      const costs = [await row.measure(few), await row.measure(many)] as const;
      row.few.push(costs[0]);
      row.many.push(costs[1]);
      const figures = costs.map(({ wall, cpu }) => `${Math.round(wall)} ms (CPU ${Math.round(cpu)})`);
      say(`round ${round}, ${row.label}: ${figures.join(" and ")}`);
    }
  return rows.map((row) => ({ label: row.label, few: medianOf(row.few), many: medianOf(row.many) }));
}

const medianOf = (costs: readonly Cost[]): Cost => ({
  wall: quantile(
    costs.map(({ wall }) => wall),
    0.5,
  ),
  cpu: quantile(
    costs.map(({ cpu }) => cpu),
    0.5,
  ),
});
