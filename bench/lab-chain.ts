import { execFileSync } from "node:child_process";
import { copyFile, mkdtempDisposable, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { zeroAddress } from "viem";
import { IDLE_BLOCK_SECONDS } from "../lab/src/chain/block-time.ts";
import { GENESIS_FILE, Geth, prepareChain } from "../lab/src/chain/geth.ts";
import { askGeth } from "../lab/src/chain/ipc.ts";
import { exportChain, importChain } from "../lab/src/chain/transfer.ts";
import { ensureGeth } from "../packages/provision/src/geth.ts";
import { cleanedUp } from "./clean-up.ts";
import { markdownTable, type Report, rounded } from "./report.ts";

/** Measures what the empty blocks of a lab's chain cost: on the disk, in a backup, and in a restore. */
export async function measureLabChain(hours = 24): Promise<Report> {
  await using scratch = await cleanedUp(() => mkdtempDisposable(join(tmpdir(), "dekuper-bench-")));
  const [chain, restored, file] = [
    join(scratch.path, "a"),
    join(scratch.path, "b"),
    join(scratch.path, "blocks.gz"),
  ];
  for (const folder of [chain, restored]) await prepareChain(folder, await ensureGeth(), zeroAddress);
  await copyFile(join(chain, GENESIS_FILE), join(restored, GENESIS_FILE));
  const blocks = (hours * 3_600) / IDLE_BLOCK_SECONDS;
  const start = Math.floor(Date.now() / 1_000) - hours * 3_600;
  const before = await bytesAfter(chain, async (geth) => {
    for (let block = -100; block < 0; block++) await geth.mine(start + block);
  });
  const after = await bytesAfter(chain, async (geth) => {
    for (let block = 0; block < blocks; block++) await geth.mine(start + block * IDLE_BLOCK_SECONDS);
    await exportChain(chain, file);
  });
  const began = performance.now();
  await importChain(restored, file);
  const daily = (amount: number) => rounded((amount * 24) / hours);
  const day = {
    restoreSeconds: daily((performance.now() - began) / 1_000),
    diskMb: daily((after - before) / 1e6),
    backupMb: daily((await stat(file)).size / 1e6),
  };
  const sizes = (mb: number) => [`${rounded(mb, 1)} MB`, `${rounded(mb * 0.365, 1)} GB`];
  const table = markdownTable(
    ["", "an idle day", "times 365"],
    [
      ["disk", ...sizes(day.diskMb)],
      ["backup", ...sizes(day.backupMb)],
      [
        "restore",
        `${rounded(day.restoreSeconds, 1)} s`,
        `${Math.round((day.restoreSeconds * 365) / 60)} min`,
      ],
    ],
  );
  const method = `geth mines the ${blocks.toLocaleString("en")} empty blocks of ${hours} hours without a pause, and compacts them. Transactions and images are extra. After ten days, geth moves blocks into flat files, which this does not measure.`;
  return { figures: { day }, section: { title: "A lab's chain", table, method } };
}

/** A compaction and a restart drop what was overwritten, as LevelDB does over time. */
async function bytesAfter(folder: string, work: (geth: Geth) => Promise<void>): Promise<number> {
  {
    await using geth = await cleanedUp(() => Geth.start(folder));
    await work(geth);
    await askGeth(folder, "debug_chaindbCompact", []);
  }
  await (await Geth.start(folder)).stop();
  return Number.parseInt(execFileSync("du", ["-sb", join(folder, "data")], { encoding: "utf8" }), 10);
}
