import { readdirSync, readlinkSync, statSync } from "node:fs";
import { readOfProcess } from "../../../protocol/src/node/host/index.ts";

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
