import { execFileSync } from "node:child_process";
import { bootId, readOfProcess, startTicksOf, stateOf } from "@dekuper/protocol/host";

/** Identifies a process permanently. The system reuses process ids, so the start time is part of it. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Start time, in the operating system's own format. On macOS and Windows, it is in the local time zone. */
  readonly startedAt: string;
  /** @internal The start time in UTC, on macOS and Windows. Releases up to 0.4.0 neither write nor read it. */
  readonly startedAtUtc?: string | undefined;
}

/** Time zones differ by whole quarters of an hour, and by 26 hours at most. */
const ZONE_STEP_MS = 15 * 60_000;
const MAX_ZONE_DIFFERENCE_MS = 26 * 3_600_000;
const WINDOWS_TICKS_PER_MS = 10_000n;

/** Returns the identity of a running process, or undefined if there is no such process. */
export function identify(
  pid: number,
  platform: NodeJS.Platform = process.platform,
): ProcessIdentity | undefined {
  const startedAt = startTimeOf(pid, platform, "local");
  if (startedAt === undefined) return undefined;
  return { pid, startedAt, ...(platform !== "linux" && { startedAtUtc: startTimeOf(pid, platform, "utc") }) };
}

/** Tells whether the same process is still running, and not just another one with its id. */
export function isAlive({ pid, startedAt, startedAtUtc }: ProcessIdentity): boolean {
  const { platform } = process;
  if (startedAtUtc !== undefined) return startTimeOf(pid, platform, "utc") === startedAtUtc;
  const current = startTimeOf(pid, platform, "local");
  if (current === undefined) return false;
  return current === startedAt || (platform !== "linux" && differsOnlyByZone(current, startedAt));
}

/** Tells whether two local start times can be the same instant in different time zones. */
export function differsOnlyByZone(one: string, other: string): boolean {
  const toMs = (time: string): number =>
    /^\d+$/.test(time) ? Number(BigInt(time) / WINDOWS_TICKS_PER_MS) : Date.parse(`${time} UTC`);
  const difference = Math.abs(toMs(one) - toMs(other));
  return difference <= MAX_ZONE_DIFFERENCE_MS && difference % ZONE_STEP_MS === 0;
}

type Zone = "local" | "utc";

const startTimeOf = (pid: number, platform: NodeJS.Platform, zone: Zone): string | undefined =>
  platform === "linux" ? startTimeOnLinux(pid) : startTimeFromCommand(pid, platform, zone);

/** Returns the boot id and the process's start time in clock ticks since boot. A zombie counts as ended. */
function startTimeOnLinux(pid: number): string | undefined {
  const stat = readOfProcess(pid, "stat");
  return stat === "" || stateOf(stat) === "Z" ? undefined : `${bootId()} ${startTicksOf(stat)}`;
}

function startTimeFromCommand(pid: number, platform: NodeJS.Platform, zone: Zone): string | undefined {
  const property = zone === "utc" ? "StartTime.ToUniversalTime()" : "StartTime";
  const env = { ...process.env, LC_ALL: "C", ...(zone === "utc" && { TZ: "UTC0" }) };
  const [file, ...args] =
    platform === "win32"
      ? ["powershell.exe", "-NoProfile", "-Command", `(Get-Process -Id ${pid}).${property}.Ticks`]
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
