/** Reads what Linux says about a process. */
import { readFileSync } from "node:fs";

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
