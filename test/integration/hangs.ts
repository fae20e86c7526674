/** Five ways in which a training on Gloo hangs, for the benchmark. The test takes one, and `agent/internal/hang` tests each kind of wait. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { TaskFields } from "../kit/tasks.ts";
import type { User } from "../kit/user.ts";

const FILES = Object.fromEntries(
  ["train.py", "data.py"].map((name) => [
    name,
    readFileSync(join(import.meta.dirname, "hangs", name), "utf8"),
  ]),
);

/** Returns the line that ends with a comment, as `train.py:88`. */
function lineOf(comment: string, file = "train.py"): string {
  return `${file}:${(FILES[file] ?? "").split("\n").findIndex((line) => line.endsWith(`# ${comment}`)) + 1}`;
}

/** What a report must say about rank 1, by the value of `HANG`. */
export const HANGS = {
  collective: { title: "a skipped collective", odd: `is at ${lineOf("collective")}, in barrier` },
  loader: { title: "a blocked data loader", odd: `is at ${lineOf("loader", "data.py")}, in __getitem__` },
  stopped: { title: "a stopped rank", odd: `is stopped by a signal at ${lineOf("stopped")}, in <module>` },
  native: { title: "a deadlock in native code", odd: `is at ${lineOf("native")}, in deadlock` },
  logging: {
    title: "a hang beside a thread that keeps logging",
    odd: `is at ${lineOf("logging")}, in <module>`,
  },
} as const;
export type HangKind = keyof typeof HANGS;
export const OTHERS_PLACE: string = `${lineOf("the others")}, in all_reduce`;

/** Writes the task of three ranks, in one pod unless `fields` has `workers`, and returns its file. */
export function hangingTask(user: User, kind: HangKind, { env, ...fields }: TaskFields = {}): string {
  user.write(FILES);
  return user.task(kind, `torchrun --nproc-per-node ${3 / Number(fields.workers ?? 1)} train.py`, {
    template: "pytorch",
    inputs: Object.keys(FILES),
    env: { HANG: kind, OMP_NUM_THREADS: "1", ...(env as object | undefined) },
    resources: { memory: "2Gi" },
    ...fields,
  });
}

/** Runs a hang until it trains again. Returns the seconds from the last step to the warning, and to the next step. */
export async function surviveHang(
  user: User,
  kind: HangKind,
  fields: TaskFields = {},
): Promise<{ readonly reportedSeconds: number; readonly resumedSeconds: number }> {
  await using run = user.start("run", hangingTask(user, kind, { hang: "1m", ...fields }), "--yes");
  await run.until(/step 7\/10000/);
  const hungAt = performance.now();
  await run.until(/warning: No step for/);
  const reportedAt = performance.now();
  await run.until(/begins at 5 [\s\S]*step 5\/10000/);
  const resumedAt = performance.now();
  const log = await user.run("logs", kind);
  for (const words of [
    `Ranks 0 and 2 wait at ${OTHERS_PLACE}. Rank 1 ${HANGS[kind].odd}.`,
    "the stack of rank 1",
  ])
    assert.ok(log.includes(words), `${words} is not in:\n${log}`);
  await user.run("stop", kind, "--now");
  return { reportedSeconds: (reportedAt - hungAt) / 1000, resumedSeconds: (resumedAt - hungAt) / 1000 };
}
