import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";

/** Identifies a process permanently. The system reuses process ids, so the start time is part of it. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Start time, in the operating system's own format. */
  readonly startedAt: string;
}

/** Undefined: no such process runs. */
export function identify(
  pid: number,
  platform: NodeJS.Platform = process.platform,
): ProcessIdentity | undefined {
  const startedAt = platform === "linux" ? startOnLinux(pid) : startElsewhere(pid, platform);
  return startedAt === undefined ? undefined : { pid, startedAt };
}

/** Whether this very process still runs. */
export function isAlive({ pid, startedAt }: ProcessIdentity): boolean {
  return identify(pid)?.startedAt === startedAt;
}

/** The boot, and the clock ticks from there to the start. A zombie has ended. */
function startOnLinux(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    // The command's name, in brackets, may hold spaces and brackets itself.
    const [state, ...fields] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    const boot = readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
    return state === "Z" ? undefined : `${boot} ${fields[18]}`;
  } catch {
    return undefined; // the process is gone, which is an answer
  }
}

function startElsewhere(pid: number, platform: NodeJS.Platform): string | undefined {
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
