import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { copyFile, mkdtempDisposable, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { zeroAddress } from "viem";
import { IDLE_BLOCK_SECONDS } from "../lab/src/chain/block-time.ts";
import { GENESIS_FILE, Geth, gethProcess, prepareChain } from "../lab/src/chain/geth.ts";
import { askGeth } from "../lab/src/chain/ipc.ts";
import { Sequencer } from "../lab/src/chain/sequencer.ts";
import { exportChain, importChain } from "../lab/src/chain/transfer.ts";
import { ensureGeth } from "../packages/provision/src/geth.ts";
import { cleanedUp } from "./clean-up.ts";
import { markdownTable, type Report, rounded } from "./report.ts";

const WATCHED_BLOCKS = 4;

/** Measures what the empty blocks of a lab's chain cost: on the disk, in a backup, in a restore, and in writes. */
export async function measureLabChain(hours = 24): Promise<Report> {
  await using scratch = await cleanedUp(() => mkdtempDisposable(join(tmpdir(), "dekuper-bench-")));
  const [chain, restored, fresh, file] = [
    join(scratch.path, "a"),
    join(scratch.path, "b"),
    join(scratch.path, "c"),
    join(scratch.path, "blocks.gz"),
  ];
  for (const folder of [chain, restored, fresh]) await prepareChain(folder, await ensureGeth(), zeroAddress);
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
  const [young, aged] = await Promise.all([atRealPace(fresh), atRealPace(chain)]);
  const writes = { newMb: young.dailyMb, agedMb: aged.dailyMb, firstStartSeconds: aged.startSeconds };
  const sizes = (mb: number) => [`${rounded(mb, 1)} MB`, `${rounded(mb * 0.365, 1)} GB`];
  const table = markdownTable(
    ["", "an idle day", "times 365"],
    [
      ["disk", ...sizes(day.diskMb)],
      ["backup", ...sizes(day.backupMb)],
      ["writes of a new chain", ...sizes(writes.newMb)],
      [`writes after ${hours} hours`, ...sizes(writes.agedMb)],
      [
        "restore",
        `${rounded(day.restoreSeconds, 1)} s`,
        `${Math.round((day.restoreSeconds * 365) / 60)} min`,
      ],
    ],
  );
  const method = `geth mines the ${blocks.toLocaleString("en")} empty blocks of ${hours} hours without a pause, and compacts them. For the writes, the lab's sequencer then runs that chain and a new one at the real pace, for ${WATCHED_BLOCKS} blocks; LevelDB's later compactions are extra. Its first start on the aged chain, which indexes all logs, took ${writes.firstStartSeconds} s. Transactions and images are extra. After ten days, geth moves blocks into flat files, which this does not measure.`;
  return { figures: { day, writes }, section: { title: "A lab's chain", table, method } };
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

/** Counts the bytes that geth writes from one idle block to a later one, in the pause after each. */
async function atRealPace(folder: string): Promise<{ dailyMb: number; startSeconds: number }> {
  const began = performance.now();
  await using chain = await cleanedUp(() => Sequencer.start(folder));
  const startSeconds = rounded((performance.now() - began) / 1_000, 1);
  const writtenAfter = async (blocks: number): Promise<number> => {
    for (const last = chain.blockNumber + blocks; chain.blockNumber < last;) await sleep(200);
    await sleep((IDLE_BLOCK_SECONDS * 1_000) / 2);
    return Number(/^wchar: (\d+)/m.exec(readFileSync(`/proc/${gethProcess(folder).pid}/io`, "utf8"))?.[1]);
  };
  const first = await writtenAfter(1);
  const perBlock = ((await writtenAfter(WATCHED_BLOCKS)) - first) / WATCHED_BLOCKS;
  return { dailyMb: rounded((perBlock * 86_400) / IDLE_BLOCK_SECONDS / 1e6), startSeconds };
}
