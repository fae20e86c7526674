import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has ended already.
  }
}

/** Ends a child with SIGTERM, and with SIGKILL after `graceMs`. */
export async function stopChild(child: ChildProcess, graceMs: number): Promise<void> {
  if (child.pid === undefined || !child.kill("SIGTERM")) return;
  const timer = setTimeout(() => child.kill("SIGKILL"), graceMs);
  await once(child, "exit");
  clearTimeout(timer);
}

/** Does the same to any process. `isAlive` must tell it from a later one with the same id. */
export async function terminate(pid: number, isAlive: () => boolean, graceMs: number): Promise<void> {
  if (isAlive()) signalProcess(pid, "SIGTERM");
  for (const deadline = performance.now() + graceMs; isAlive(); await sleep(20))
    if (performance.now() > deadline) signalProcess(pid, "SIGKILL");
}
