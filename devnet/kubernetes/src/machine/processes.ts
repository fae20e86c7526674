import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";

/** Identifies a process permanently. The system reuses pids, so the start time is part of it. */
export interface ProcessIdentity {
  pid: number;
  /** Clock ticks between boot and the process's start: field 22 of /proc/PID/stat. */
  startTicks: string;
  bootId: string;
}

export function bootId(): string {
  return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
}

/** Field 22 of a /proc/PID/stat line. The command's name, in brackets, may hold spaces and brackets itself. */
export function startTicksOf(stat: string): string | undefined {
  return stat.slice(stat.lastIndexOf(")") + 2).split(" ")[19];
}

/** State letter (field 3) of a /proc/PID/stat line. */
export function stateOf(stat: string): string | undefined {
  return stat.slice(stat.lastIndexOf(")") + 2).split(" ")[0];
}

/** Reads a file in /proc/PID. Returns an empty text if the process has ended. */
export function readOfProcess(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "utf8");
  } catch {
    return "";
  }
}

export function identify(pid: number): ProcessIdentity | undefined {
  const startTicks = startTicksOf(readOfProcess(pid, "stat"));
  return startTicks === undefined ? undefined : { pid, startTicks, bootId: bootId() };
}

/** Whether this very process still runs (a zombie does not). */
export function isAlive(identity: ProcessIdentity): boolean {
  const stat = readOfProcess(identity.pid, "stat");
  return stateOf(stat) !== "Z" && startTicksOf(stat) === identity.startTicks && bootId() === identity.bootId;
}

export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has ended already.
  }
}

/** Every process in the network namespace pinned at `path`, ours included; empty when there is none. */
export function processesInNetworkNamespace(path: string): number[] {
  let wanted: string;
  try {
    wanted = `net:[${statSync(path).ino}]`;
  } catch {
    return [];
  }
  return allProcesses().filter((pid) => {
    try {
      return readlinkSync(`/proc/${pid}/ns/net`) === wanted;
    } catch {
      return false;
    }
  });
}

/** Every process whose command line holds these arguments in a row. */
export function processesWithArguments(wanted: readonly string[]): number[] {
  const row = `\0${wanted.join("\0")}\0`;
  return allProcesses().filter((pid) => `\0${readOfProcess(pid, "cmdline")}`.includes(row));
}

export function allProcesses(): number[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map(Number);
}

/** Ends a child with SIGTERM, and with SIGKILL after `graceMs`. */
export async function stopChild(child: ChildProcess, graceMs: number): Promise<void> {
  if (child.pid === undefined || !child.kill("SIGTERM")) return;
  const timer = setTimeout(() => child.kill("SIGKILL"), graceMs);
  await once(child, "exit");
  clearTimeout(timer);
}
