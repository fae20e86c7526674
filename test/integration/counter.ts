/** A task that counts its steps, so that a test can tell whether a change of provider has lost one. */

import assert from "node:assert/strict";
import { FollowedRun } from "../kit/followed-run.ts";
import type { TestMarket } from "../kit/market.ts";
import type { Env } from "../kit/program.ts";
import { GO } from "../kit/tasks.ts";

const SAVE = "echo $n > $CHECKPOINT_DIR/n.new; mv $CHECKPOINT_DIR/n.new $CHECKPOINT_DIR/n";

/** Counts until it is released. It saves on SIGTERM and then exits with 0; with `savesAlways`, after each step too. */
export function counter(name: string, more: object = {}, { savesAlways = false, before = "" } = {}) {
  const command = `${before}
n=$(cat $CHECKPOINT_DIR/n 2>/dev/null || echo 0); echo "began after $n"
trap 'told=1' TERM
while [ ! -e ${GO} ] && [ -z "$told" ]; do
  n=$((n+1)); echo "step $n"; echo $n >> /output/made; ${savesAlways ? `(trap '' TERM; ${SAVE}) || true;` : ""} sleep 0.5 || true
done
${SAVE}`;
  const resources = { cpu: 1, memory: "128Mi", storage: "256Mi", duration: "50m" };
  return { name, template: "batch", command, resources, ...more };
}

/** Lets a counter end, and checks that it made each step exactly once. */
export async function assertNoStepLost(run: FollowedRun) {
  await run.consumer.release(await run.record());
  await run.command.output();
  const made = run.user.read("got/output/made").trim().split("\n").map(Number);
  assert.deepEqual(
    made,
    made.map((_, at) => at + 1),
  );
  return made;
}

/** Returns a followed run that has made three steps. */
export async function startCounter(
  network: TestMarket,
  task: ReturnType<typeof counter>,
  env: Env = {},
): Promise<FollowedRun> {
  const run = await FollowedRun.start(network, { task, env, files: { code: "as it was sent" } });
  await run.line(/step 3$/);
  return run;
}

/** Writes 20 MB into the checkpoint once, and checks them at each later start. */
export const WEIGHTS =
  "cd $CHECKPOINT_DIR; if [ -e sum ]; then md5sum -c sum; else head -c 20000000 /dev/urandom > weights; md5sum weights > sum; fi; cd /";
