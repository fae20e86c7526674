import { setTimeout as sleep } from "node:timers/promises";
import type { TestMarket } from "../../test/kit/market.ts";
import { HOLD } from "../../test/kit/tasks.ts";
import { until } from "../../test/kit/until.ts";
import { openLocalMarket } from "../local-market.ts";
import { markdownTable, quantile, type Report, rounded, say } from "../report.ts";
import { uptimeMs } from "../uptime.ts";

const SAVE_MIB = 1_024;
const POLL_MS = 100;
const ENDINGS = ["alone", "during", "skipped"] as const;
type Ending = (typeof ENDINGS)[number];

/** Measures for how long a run is billed after its command has saved and exited. */
export async function measureEnding(runs = 3): Promise<Report> {
  await using market = await openLocalMarket({ mode: "light", providers: 1 });
  const times: Record<Ending, number[]> = { alone: [], during: [], skipped: [] };
  for (let run = 0; run < runs; run++)
    for (const ending of ENDINGS) times[ending].push(await billedMsAfter(market, ending));
  const medianOf = (ending: Ending): number => quantile(times[ending], 0.5);
  const [aloneMs, duringMs, skippedMs] = [medianOf("alone"), medianOf("during"), medianOf("skipped")];
  const row = (name: string, ms: number) => [name, rounded(ms / 1000, 1), rounded(ms / aloneMs)];
  const table = markdownTable(
    ["The command ends", "billed seconds after its end", "relative"],
    [
      row("without an earlier copy", aloneMs),
      row("during an earlier copy", duringMs),
      row("during an earlier copy, with `finalCheckpoint: skip`", skippedMs),
    ],
  );
  const method = `Figures are ${runs === 1 ? "from one paid run" : `medians of ${runs} paid runs`} each, on a light market. A pod with 2 vCPUs saves ${SAVE_MIB} MiB of random bytes and exits. In the last two rows, that save replaces another of the same size, whose copy has just begun. The clock stops when the lease has ended on the chain.`;
  return {
    figures: { ending: { aloneMs, duringMs, skippedMs, ratio: rounded(duringMs / aloneMs) } },
    section: { title: "Billed time after the command's end", table, method },
  };
}

async function billedMsAfter(market: TestMarket, ending: Ending): Promise<number> {
  // No snapshot includes the folder of a restore, so a file counts as saved only when it leaves that folder.
  const prepare = (name: string): string =>
    `dd if=/dev/urandom of=.dekuper-restore/${name} bs=1M count=${SAVE_MIB} conv=fsync 2>&-`;
  const earlier = ending === "alone" ? "" : `${prepare("earlier.pt")}; mv .dekuper-restore/earlier.pt .`;
  const run = await market.start({
    script: `cd $CHECKPOINT_DIR; mkdir .dekuper-restore; ${prepare("final.pt")}
${earlier}
echo ready; ${HOLD}; mv .dekuper-restore/final.pt .; rm -f earlier.pt; cat /proc/uptime`,
    resources: { cpu: 2, memory: "1Gi", storage: `${3 * SAVE_MIB}Mi` },
    more: ending === "skipped" ? { finalCheckpoint: "skip" } : {},
  });
  const [lease] = run.leases;
  if (lease === undefined) throw new Error("The run has no lease.");
  const { node, taskId, index } = lease;
  const status = () => market.session.links.ask(node, "status", { taskId, index });
  await market.untilLogged(run, "ready");
  if (ending !== "alone")
    await until("the earlier copy", async () => ((await status()).copiedBytes ?? 0) > 2 ** 20);
  await market.release(run);
  while ((await market.session.market.lease(taskId, index)) !== undefined) await sleep(POLL_MS);
  const endedAt = uptimeMs();
  const billedMs = endedAt - uptimeMs((await market.result(run)).log);
  const { checkpoint } = await status();
  if (ending !== "skipped" && (checkpoint?.size ?? 0) < SAVE_MIB * 2 ** 20)
    throw new Error("The final checkpoint was not copied.");
  say(`${ending}: ${billedMs} ms`);
  return billedMs;
}
