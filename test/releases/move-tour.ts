/** A run that changes its provider, and goes on after a stop. It needs release 0.2.0 or newer. */

import assert from "node:assert/strict";
import type { Hex } from "viem";
import { until } from "../kit/until.ts";
import type { MixedMarket } from "./mixed-market.ts";
import type { TourUser } from "./tour-user.ts";
import type { Version } from "./version.ts";

/** Counts on from its checkpoint, and saves after each step and on SIGTERM. Its third start ends after three steps. */
const COUNTING = `save() { echo $step > "$CHECKPOINT_DIR/new" && mv "$CHECKPOINT_DIR/new" "$CHECKPOINT_DIR/step"; }
trap 'last=$step' TERM
step=$(cat "$CHECKPOINT_DIR/step" 2>/dev/null || echo 0)
echo $step >> /output/starts
if [ $(wc -l < /output/starts) = 3 ]; then last=$((step + 3)); fi
echo "began after $step"
while [ -z "$last" ] || [ $step -lt $last ]; do
  step=$((step + 1)); echo "step $step"; echo $step >> /output/steps; save; sleep 1
done
save`;

/** Waits until the log of the run `counting` shows this. */
async function untilLogged(user: TourUser, pattern: RegExp): Promise<void> {
  await until(`${pattern} in the log`, async () => {
    const { logs } = await user.json<{ logs: { log: string }[] }>("logs", "counting");
    return pattern.test(logs[0]?.log ?? "");
  });
}

/** Starts the run `counting` with `--detach`, and waits until it has saved a step. Either provider may get it. */
export async function startCounting(user: TourUser): Promise<{ file: string; node: Hex; taskId: Hex }> {
  const file = user.task("counting", COUNTING);
  const { node, taskId } = await user.json<{ node: Hex; taskId: Hex }>("run --detach", file);
  await untilLogged(user, /^step 2$/m);
  return { file, node, taskId };
}

const numbersIn = (text: string): number[] => text.trim().split("\n").map(Number);

/** `starter` starts a run. `version` takes over its state folder, and moves, stops, resumes and fetches the run. Returns the JSON keys. */
export async function moveTour(
  market: MixedMarket,
  starter: Version,
  version: Version,
): Promise<Set<string>> {
  const user = await market.user(starter);
  const { file, node, taskId } = await startCounting(user);
  await user.endBackground();
  user.command = version.command;

  const other = node === market.released.operator.address ? market.current : market.released;
  assert.equal((await user.json("move", "counting", "--to", other.name)).provider, other.name);
  await untilLogged(user, /^began after [1-9]\d*\nstep /m);
  const stopped = await user.json("stop", "counting");
  assert.deepEqual([stopped.taskId, stopped.state], [taskId, "completed"]);
  const first = await user.json("fetch", "counting", "--to", "stopped");
  assert.deepEqual([first.node, first.outcome], [other.operator.address, "Stopped"]);
  const atStop = numbersIn(user.read("stopped/output/steps")).length;

  const resumed = await user.json("run --resume", file);
  assert.notEqual(resumed.taskId, taskId);
  const second = await user.json("fetch", "counting", "--to", "resumed");
  assert.deepEqual([second.taskId, second.outcome], [resumed.taskId, "Success"]);
  const starts = numbersIn(user.read("resumed/output/starts"));
  const [, atMove = 0] = starts;
  assert.deepEqual(starts, [0, atMove, atStop]);
  assert.ok(atMove >= 2 && atMove < atStop, `the starts were after the steps ${starts}`);
  assert.deepEqual(
    numbersIn(user.read("resumed/output/steps")),
    Array.from({ length: atStop + 3 }, (_, index) => index + 1),
  );
  assert.equal((await user.json<unknown[]>("list")).length, 2);
  return user.keys;
}
