import { join } from "node:path";
import { readTaskFile } from "@dekuper/client/node";
import { FollowedRun } from "../../test/kit/followed-run.ts";
import type { TestMarket } from "../../test/kit/market.ts";

const FOLDER = join(import.meta.dirname, "lm");
/** The line that `dekuper.torch` prints after its first step, and then every few seconds. It has the steps of the whole run. */
export const STEP = /dekuper: step (?:\d+ here, run at )?(\d+)/;

/** Trains the language model under `dekuper run` until it is stopped. Returns after its first step. */
export async function startTraining(
  network: TestMarket,
  change: object,
  env: object = {},
  flags: readonly string[] = [],
): Promise<FollowedRun> {
  const task = {
    ...(await readTaskFile(join(FOLDER, "task.yaml"))),
    ...change,
    env: { STEPS: "1000000", ...env },
  };
  const run = await FollowedRun.start(network, { task, from: FOLDER, flags });
  await run.line(STEP);
  return run;
}
