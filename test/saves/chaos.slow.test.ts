/** Jobs meet every kind of fault, in an order and at moments that a seed chooses. `SEEDS=4,5` plays others. */

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { coreOf } from "../../devnet/market/src/core-api.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { evictWorker, killDaemon, killWorker, restartDaemon } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { smallTask } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

reuseCommandProcesses();

const SEEDS = (process.env.SEEDS ?? "1,2,3").split(",").map(Number);
const STYLES = [
  { folder: "$CHECKPOINT_DIR", COMMITS: "yes" },
  { folder: "$CHECKPOINT_DIR/sft_epoch3", COMMITS: "no" },
  { folder: "out", COMMITS: "no" },
] as const;

async function play(seed: number) {
  await using market = await TestMarket.open({ mode: "light", isolation: "processes", providers: 3 });
  const shared = scratchFolder({ starts: "", saves: "" });
  const linesOf = (name: string) => readFileSync(join(shared, name), "utf8").split("\n").slice(0, -1);
  const history: string[] = [];
  const untilMore = (name: string, count: number) => {
    const wanted = linesOf(name).length + count;
    const context = () => [...history, ...linesOf("starts"), run.command.tail()].join("\n");
    return () =>
      until(`${wanted} ${name} of seed ${seed}`, () => linesOf(name).length >= wanted, { context });
  };
  const { folder, COMMITS } = STYLES[seed % STYLES.length] ?? STYLES[0];
  const command = `SHARED=$(cat shared) DIR="${folder}" sh job.sh || exit 1`;
  await using run = await FollowedRun.start(market, {
    task: smallTask("chaos", command, { inputs: ["job.sh", "shared"], env: { COMMITS }, budget: 5 }),
    files: { "job.sh": readFileSync(join(import.meta.dirname, "job.sh"), "utf8"), shared },
  });
  const resume = async () => {
    await run.command.ended;
    run.follow("--resume");
  };
  const restarting = (fault: () => Promise<unknown>) => async () => {
    const started = untilMore("starts", 1);
    await fault();
    await started();
  };
  const faults = {
    "a kill between two files": restarting(async () => {
      writeFileSync(join(shared, "die"), "");
      await until("the kill", () => !existsSync(join(shared, "die")));
      if (folder === "out") await resume(); // a provider restarts only after a save in CHECKPOINT_DIR
    }),
    "a lost pod": restarting(async () => killWorker(run.consumer, await run.record(), 0)),
    "an eviction": restarting(async () => evictWorker(run.consumer, await run.record(), 0)),
    "a move": restarting(() => run.ask("move", ["--yes"])),
    "a stop": restarting(() => run.ask("stop").then(resume)),
    "a crash of the daemon": async () => restartDaemon(market, await run.provider()),
    "a lost provider": async () => {
      const [provider, record] = [await run.provider(), await run.record()];
      await restarting(async () => {
        await killDaemon(market, provider);
        await killWorker(run.consumer, record, 0);
      })();
      await startDaemon(market.state, provider);
    },
  };

  const random = (subject: string) => hash("sha256", `${seed} ${subject}`, "buffer").readUInt16BE();
  for (const [name, fault] of Object.entries(faults).sort(([one], [other]) => random(one) - random(other))) {
    await untilMore("saves", 3)();
    await until(
      "a copy here",
      () => run.user.has("got/output/rows") && /^20 /m.test(run.user.read("got/output/rows")),
    );
    await sleep(random(`before ${name}`) % 3_000);
    await fault();
    history.push(`After ${name}: ${linesOf("starts").at(-1)}, with ${linesOf("saves").length} saves.`);
  }
  await untilMore("saves", 1)();
  writeFileSync(join(shared, "finish"), "");
  await run.command.output();

  for (const start of linesOf("starts").slice(1)) assert.match(start, /^loaded [1-9]/);
  const rows = run.user.read("got/output/rows").trim().split("\n");
  assert.ok(rows.length >= Number(linesOf("saves").at(-1)));
  let weights = 1;
  for (const [at, row] of rows.entries()) {
    weights = (weights * 31 + at + 1) % 1_000_003;
    assert.equal(row, `${at + 1} ${weights}`);
  }
  const { market: chain, key } = run.consumer.session;
  await until("no locked money", async () => (await chain.account(key.account.address)).prepaid === 0n);
  const listed = await run.user.json<{ cost: string }[]>("list");
  const costs = listed.reduce((sum, { cost }) => sum + BigInt(cost), 0n);
  assert.equal((await chain.account(key.account.address)).free, 100_000_000n - costs);
  for (const { kubeconfig } of market.record.providers) {
    const pods = () => coreOf(kubeconfig).listPodForAllNamespaces({ labelSelector: "dekuper.io/task" });
    await until("no pod", async () => (await pods()).items.length === 0);
  }
}

describe("a job ends with the rows of an undisturbed run, exact books and no pod", { concurrency: 3 }, () => {
  for (const seed of SEEDS) it(`after the faults of seed ${seed}`, () => play(seed));
});
