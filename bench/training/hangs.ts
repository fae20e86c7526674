import { setTimeout as sleep } from "node:timers/promises";
import { HANGS, type HangKind, hangingTask, surviveHang } from "../../test/integration/hangs.ts";
import type { TestMarket } from "../../test/kit/market.ts";
import { cpuMsOf } from "../daemon-meter.ts";
import { openLocalMarket } from "../local-market.ts";
import { markdownTable, numberIn, type Report, rounded, say } from "../report.ts";
import { podProcesses, textOf } from "./pod-processes.ts";

const WATCHED_MS = 60_000;
/** The hangs run side by side, but begin this far apart, so that their restarts do not compete for the cores. */
const STAGGER_MS = 20_000;

/** Measures how soon a hang is reported and overcome, and what watching for one costs. */
export async function measureHangs(): Promise<Report> {
  await using network = await openLocalMarket({ providers: 1, images: ["busybox", "torch"] });
  const { watchPercent, timeoutSeconds } = await measureWatch(network);
  const hangs = await Promise.all(
    Object.entries(HANGS).map(async ([kind, { title }], at) => {
      await sleep(at * STAGGER_MS);
      const times = await surviveHang((await network.consumer()).user, kind as HangKind);
      say(`${title}: ${JSON.stringify(times)}`);
      return { kind, title, ...times };
    }),
  );
  const table = markdownTable(
    ["from the last step, s", "reported", "training again", "Gloo's time-out"],
    hangs.map((one) => [
      one.title,
      Math.round(one.reportedSeconds),
      Math.round(one.resumedSeconds),
      timeoutSeconds,
    ]),
  );
  const method = `Three ranks train in one pod, with a step each second and \`hang: 1m\`; the default adds nine minutes before the restart. Gloo's time-out is the default that the same torch reports, and was not waited for. While they train, the process that watches their seven interpreters uses ${watchPercent} % of a core. It runs no code in them, and never stops them.`;
  return {
    figures: { hangs, watch: { percent: watchPercent, timeoutSeconds } },
    section: { title: "Catching a hang", table, method },
  };
}

async function measureWatch(network: TestMarket): Promise<{ watchPercent: number; timeoutSeconds: number }> {
  const { user } = await network.consumer();
  await using run = user.start("run", hangingTask(user, "loader", { env: { HANG_STEP: "-1" } }), "--yes");
  await run.until(/step 5\/10000/);
  const watchers = (await podProcesses(network)).filter(
    ({ pid, isAgent }) => isAgent && textOf(`/proc/${pid}/cmdline`).endsWith("\0run\0"),
  );
  if (watchers.length === 0) throw new Error("No pod has the process `agent run`.");
  const cpuMs = (): number => watchers.reduce((sum, { pid }) => sum + cpuMsOf(`/proc/${pid}`), 0);
  const before = cpuMs();
  await sleep(WATCHED_MS);
  const watchPercent = rounded((100 * (cpuMs() - before)) / WATCHED_MS);
  await user.run("stop", "loader", "--now");
  return { watchPercent, timeoutSeconds: numberIn(run.stdout(), /with a time-out of (\d+)/) };
}
