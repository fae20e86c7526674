import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { bootId, readOfProcess, startTicksOf, stateOf } from "./proc.ts";

/** Identifies a process permanently. The system reuses process ids, so the start time is part of it. */
export interface ProcessIdentity {
  readonly pid: number;
  /** In the operating system's own format, and independent of the time zone. */
  readonly startedAt: string;
}

let own: ProcessIdentity | undefined;

/** Returns the identity of a running process, or undefined if there is no such process. A zombie has ended. */
export function identify(
  pid: number,
  platform: NodeJS.Platform = process.platform,
): ProcessIdentity | undefined {
  const startedAt = platform === "linux" ? startTimeOnLinux(pid) : startTimeFromCommand(pid, platform);
  return startedAt === undefined ? undefined : { pid, startedAt };
}

/** Remembered, because asking starts a program on macOS and Windows. */
export function ownIdentity(): ProcessIdentity | undefined {
  own ??= identify(process.pid);
  return own;
}

/** Tells whether the same process is still running, and not just another one with its id. */
export function isAlive({ pid, startedAt }: ProcessIdentity): boolean {
  // Identities are read from files, which may hold anything.
  if (!Number.isInteger(pid) || typeof startedAt !== "string") return false;
  return (pid === process.pid ? ownIdentity() : identify(pid))?.startedAt === startedAt;
}

/** Returns the process that a pid file names, if it still runs. */
export function livingProcessIn(path: string): ProcessIdentity | undefined {
  try {
    const identity: ProcessIdentity = JSON.parse(readFileSync(path, "utf8"));
    return isAlive(identity) ? identity : undefined;
  } catch {
    return undefined; // missing, or cut off
  }
}

/** Returns the boot id and the process's start time in clock ticks since boot. */
function startTimeOnLinux(pid: number): string | undefined {
  const stat = readOfProcess(pid, "stat");
  return stat === "" || stateOf(stat) === "Z" ? undefined : `${bootId()} ${startTicksOf(stat)}`;
}

function startTimeFromCommand(pid: number, platform: NodeJS.Platform): string | undefined {
  const env = { ...process.env, LC_ALL: "C", TZ: "UTC0" };
  const [file, ...args] =
    platform === "win32"
      ? [
          "powershell.exe",
          "-NoProfile",
          "-Command",
          `(Get-Process -Id ${pid}).StartTime.ToUniversalTime().Ticks`,
        ]
      : ["ps", "-o", "lstart=", "-p", `${pid}`];
  try {
    const options = { encoding: "utf8", env, windowsHide: true } as const;
    return (
      execFileSync(file ?? "", args, { ...options, stdio: ["ignore", "pipe", "ignore"] }).trim() || undefined
    );
  } catch {
    return undefined; // the command fails if there is no such process
  }
}
