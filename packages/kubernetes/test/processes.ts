import { spawn } from "node:child_process";
import { setTimeout as delay } from "node:timers/promises";
import { readOfProcess } from "../../protocol/src/node/host/index.ts";
import { allProcesses } from "../src/machine/processes.ts";

/** Longest time that a test waits for one thing. */
export const LIMIT_SECONDS = 180;

/** Waits until a condition holds. An error counts as false. */
export async function eventually(what: string, holds: () => unknown, everyMs = 300): Promise<void> {
  let cause: unknown;
  for (const end = Date.now() + LIMIT_SECONDS * 1000; Date.now() < end; await delay(everyMs)) {
    try {
      if (await holds()) return;
    } catch (error) {
      cause = error;
    }
  }
  throw new Error(`not within ${LIMIT_SECONDS} s: ${what}`, { cause });
}

/** Runs code in a process that a test can kill. Its imports are relative to `packages/kubernetes/src`. */
export function runElsewhere(code: string) {
  return spawn(process.execPath, ["--input-type=module", "--eval", code], {
    cwd: new URL("../src", import.meta.url),
    stdio: ["ignore", "pipe", "inherit"],
  });
}

/** Finds the processes whose command line contains a text. */
export function processesNaming(text: string): number[] {
  return allProcesses().filter((pid) => readOfProcess(pid, "cmdline").includes(text));
}
