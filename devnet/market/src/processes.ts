import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { isBusy, Patience } from "@dekuper/kubernetes";
import { DekuperError } from "@dekuper/protocol";
import { terminate } from "@dekuper/protocol/host";
import { type DetachedProcess, isAlive } from "../../../cli/src/plugin-api.ts";

/** Ends a process of `startDetached` with SIGTERM, and with SIGKILL after `graceMs`. Never affects other processes. */
export function stopProcess({ identity }: DetachedProcess, graceMs = 12_000): Promise<void> {
  return terminate(identity.pid, () => isAlive(identity), graceMs);
}

/** Waits until `probe` answers true; fails with the log's last lines when the process dies, or has idled for `timeoutMs`. */
export async function untilReady(
  target: DetachedProcess,
  probe: () => Promise<boolean>,
  options: { timeoutMs: number; signal?: AbortSignal | undefined },
): Promise<void> {
  const patience = new Patience(options.timeoutMs, () => isBusy(target.identity.pid));
  for (;;) {
    options.signal?.throwIfAborted();
    if (await probe().catch(() => false)) return;
    const died = !isAlive(target.identity);
    if (died || patience.isOver()) {
      throw new DekuperError(
        "COMPONENT_FAILED",
        `${target.name} ${died ? "ended" : "is not ready"}:\n${await lastLines(target.logFile)}`,
        {
          details: { log: target.logFile },
        },
      );
    }
    await sleep(100);
  }
}

async function lastLines(path: string): Promise<string> {
  const text = await readFile(path, "utf8").catch(() => "");
  return text.trimEnd().split("\n").slice(-12).join("\n");
}
