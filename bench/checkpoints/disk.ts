import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { FollowedRun } from "../../test/kit/followed-run.ts";
import { until } from "../../test/kit/until.ts";
import { markdownTable, type Report, rounded } from "../report.ts";
import { checkpointsOf, openBesideRelease } from "./beside-release.ts";
import type { MixedMarket } from "./mixed-market.ts";

const CHECKPOINT_MIB = 32;

/** Measures what a long run leaves on its provider's disk. */
export async function measureDisk(saves = 50): Promise<Report> {
  await using market = await openBesideRelease(false);
  const [released, ours] = await Promise.all(
    [market.released, market.current].map((one) => saveOften(market, one, saves)),
  );
  const table = markdownTable(
    ["the node's state folder / one checkpoint", "measured"],
    [
      [`after ${saves} saves`, ours?.last ?? ""],
      ["peak", ours?.most ?? ""],
    ],
  );
  const method = `A task under \`dekuper run\` saves ${CHECKPOINT_MIB} MiB of new data every 3 seconds, until its node has copied ${saves} saves. Five times a second, \`du\` measures how much the node's folder has grown, including the journal and logs. The node keeps the last two checkpoints, while a third is arriving or being downloaded.`;
  return {
    figures: { diskRatio: ours?.last, disk: { ours, released } },
    section: { title: "Superseded checkpoints", table, method },
  };
}

async function saveOften(
  { network }: MixedMarket,
  provider: LocalProvider,
  saves: number,
): Promise<Record<"last" | "most", number>> {
  const command = `cd $CHECKPOINT_DIR; while :; do head -c ${CHECKPOINT_MIB * 2 ** 20} /dev/urandom > model.new; mv model.new model.pt; sleep 3; done`;
  const resources = { cpu: 1, memory: "256Mi", storage: "256Mi", duration: "1h" };
  const task = {
    name: "saves",
    template: "batch",
    command: `echo begun; ${command}`,
    only: [provider.operator.address],
    resources,
  };
  const empty = await mibIn(provider.nodeDir);
  await using run = await FollowedRun.start(network, { task });
  await run.line(/^begun$/, 0);
  const { taskId } = await run.record();
  const ratios: number[] = [];
  const look = async () => ratios.push(rounded(((await mibIn(provider.nodeDir)) - empty) / CHECKPOINT_MIB));
  for (let count = 1; count <= saves; count++)
    await until(
      "a checkpoint",
      async () => (await look()) && (await checkpointsOf(provider, taskId)).length >= count,
    );
  await until("a last look", look);
  return { last: ratios.at(-1) ?? Number.NaN, most: Math.max(...ratios) };
}

async function mibIn(folder: string): Promise<number> {
  // It fails if a file is deleted meanwhile, and still prints its sum.
  const { stdout } = await promisify(execFile)("du", ["-sk", folder]).catch(
    (error: { stdout: string }) => error,
  );
  return Number.parseInt(stdout, 10) / 1024;
}
