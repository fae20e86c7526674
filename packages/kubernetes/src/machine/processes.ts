import { readdirSync, readlinkSync, statSync } from "node:fs";
import { bootId, readOfProcess, startTicksOf, stateOf } from "../../../protocol/src/node/host/index.ts";

/**
 * Identifies a process permanently. The system reuses pids, so the start time is part of it.
 * Releases that share a cache read each other's locks in this format, which is why it differs from the SDK's.
 */
export interface ProcessIdentity {
  pid: number;
  /** Clock ticks between boot and the process's start: field 22 of /proc/PID/stat. */
  startTicks: string;
  bootId: string;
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
