import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";

/** Identifies a process permanently. The system reuses process ids, so the start time is part of it. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Start time, in the operating system's own format. */
  readonly startedAt: string;
}

/** Returns the identity of a running process, or undefined if there is no such process. */
export function identify(
  pid: number,
  platform: NodeJS.Platform = process.platform,
): ProcessIdentity | undefined {
  const startedAt = platform === "linux" ? startTimeOnLinux(pid) : startTimeFromCommand(pid, platform);
  return startedAt === undefined ? undefined : { pid, startedAt };
}

/** Tells whether the same process is still running, and not just another one with its id. */
export function isAlive({ pid, startedAt }: ProcessIdentity): boolean {
  return identify(pid)?.startedAt === startedAt;
}

/** Returns the boot id and the process's start time in clock ticks since boot. A zombie counts as ended. */
function startTimeOnLinux(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    // The command name is in parentheses, and may itself contain spaces and parentheses.
    const [state, ...fields] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    const boot = readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
    return state === "Z" ? undefined : `${boot} ${fields[18]}`;
  } catch {
    return undefined; // the process no longer exists
  }
}

function startTimeFromCommand(pid: number, platform: NodeJS.Platform): string | undefined {
  const [file, ...args] =
    platform === "win32"
      ? ["powershell.exe", "-NoProfile", "-Command", `(Get-Process -Id ${pid}).StartTime.Ticks`]
      : ["ps", "-o", "lstart=", "-p", `${pid}`];
  try {
    const options = { encoding: "utf8", env: { ...process.env, LC_ALL: "C" }, windowsHide: true } as const;
    return (
      execFileSync(file ?? "", args, { ...options, stdio: ["ignore", "pipe", "ignore"] }).trim() || undefined
    );
  } catch {
    return undefined;
  }
}
