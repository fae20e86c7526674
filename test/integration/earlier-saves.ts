/** A script that saves but never loads: no kind of restart destroys what it had saved. */

import assert from "node:assert/strict";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { FollowedRun } from "../kit/followed-run.ts";
import type { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";

/** Each start saves up to its last epoch and then rests. Only the first one comes far. */
const command = `echo "found $(cat last.pt $CHECKPOINT_DIR/last.pt 2>&- | xargs)"; [ -e last.pt ] && last=2 || last=52
for epoch in $(seq $last); do
  for folder in . $CHECKPOINT_DIR; do echo "epoch $epoch" > $folder/new && mv $folder/new $folder/last.pt; done
  echo "step $epoch"; sleep 0.05
done; sleep 900`;

const textAt = (...path: string[]) => readFile(join(...path), "utf8").catch(() => "");

/** Returns a run whose follower has copied epoch 52. */
export async function atEpoch52(network: TestMarket, name: string): Promise<FollowedRun> {
  const resources = { cpu: 1, memory: "128Mi", storage: "128Mi", duration: "20m" };
  const run = await FollowedRun.start(network, { task: { name, template: "batch", command, resources } });
  await untilSaved(run, 52);
  return run;
}

async function untilSaved(run: FollowedRun, epoch: number): Promise<void> {
  const [to, text] = [run.user.path("checkpoint"), `epoch ${epoch}\n`];
  await until(text, async () => (await textAt(run.user.project, "got/output/last.pt")) === text);
  await until(
    `the checkpoint of ${text}`,
    async () => {
      await run.ask("fetch", ["--checkpoint", "--to", to]).catch(() => undefined);
      return (await textAt(to, "output/last.pt")) === text;
    },
    { intervalMs: 2_000 },
  );
}

/** Lets the script overwrite its save, ends the run, deletes this machine's copies, and fetches the save from before. */
export async function assertKept(run: FollowedRun, beforeFetch?: () => Promise<void>): Promise<void> {
  await untilSaved(run, 2);
  assert.match(run.command.stderr(), /steps began again at \d, but the run had reached step 52\./);
  await run.ask("stop");
  await run.command.ended;
  assert.equal(await textAt(run.user.project, "got/earlier-1/output/last.pt"), "epoch 52\n");
  await rm(run.user.path("got"), { recursive: true });
  await run.user.json("copies", "clear");
  await beforeFetch?.();
  const to = run.user.path("earlier");
  assert.equal((await run.ask("fetch", ["--earlier", "--to", to])).step, 52);
  for (const folder of ["output", "checkpoint"])
    assert.equal(await textAt(to, folder, "last.pt"), "epoch 52\n");
}
