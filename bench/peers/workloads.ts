/** The workloads of many jobs. A clock stops when the last job's log is on the user's disk. */
import { globSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../test/kit/until.ts";
import { cpuMsOf } from "../daemon-meter.ts";
import { numberIn, quantile, rounded } from "../report.ts";
import { GPUS, type Member, type Scheduler } from "./scheduler.ts";

const PATIENCE_MS = 30 * 60_000;
/** Long enough for a launch, and for the standby of the command to exit. */
const SETTLING_MS = 20_000;
const IDLE_WINDOW_MS = 30_000;

const sleeping = (seconds: number): string => `sleep ${seconds}; echo done`;

/** Waits until `count` jobs of a batch have printed `done`, and returns their logs. */
export async function logsWhenDone(member: Member, batch: string, count: number): Promise<string[]> {
  const logs = new Map<string, string>();
  const areDone = (): boolean => {
    for (const path of globSync(member.logsOf(batch), { cwd: member.folder })) {
      const text = logs.get(path) ?? readFileSync(join(member.folder, path), "utf8");
      if (/^done/m.test(text)) logs.set(path, text);
    }
    return logs.size >= count;
  };
  await until(`${count} jobs`, areDone, { timeoutMs: PATIENCE_MS, context: () => `${logs.size} are done.` });
  return [...logs.values()];
}

async function secondsFor(member: Member, batch: string, count: number, lines: string): Promise<number> {
  const began = performance.now();
  await member.shell(lines).output();
  await logsWhenDone(member, batch, count);
  return (performance.now() - began) / 1000;
}

export async function trialsPerMinute(scheduler: Scheduler, count: number): Promise<number> {
  const member = await scheduler.member();
  return Math.round(
    (60 * count) / (await secondsFor(member, "trial", count, member.sweep("echo done", count, "trial"))),
  );
}

/** Returns the share of GPU time in use, for jobs that are submitted at once or one by one. */
export async function gpuShare(
  scheduler: Scheduler,
  how: "list" | "loop",
  count: number,
  seconds: number,
): Promise<number> {
  const member = await scheduler.member();
  const command = sleeping(seconds);
  const lines =
    how === "list"
      ? member.list(command, count, how)
      : Array.from({ length: count }, (_, at) =>
          member.submit({ name: `job-${at}`, command, gpus: 1, limitMinutes: 5 }, how),
        ).join("\n");
  return rounded((count * seconds) / GPUS / (await secondsFor(member, how, count, lines)), 3);
}

/** Returns the billed time of a list of jobs, divided by their work. */
export async function billedShare(
  scheduler: Scheduler,
  count: number,
  seconds: number,
): Promise<number | undefined> {
  const member = await scheduler.member();
  if (member.billedSeconds === undefined) return undefined;
  await secondsFor(member, "billed", count, member.list(sleeping(seconds), count, "billed"));
  return rounded((await member.billedSeconds()) / (count * seconds));
}

export interface WaitingCost {
  /** The median of one submission. */
  readonly submitMs: number;
  readonly memoryMiB: number;
  readonly corePercent: number;
}

/** Queues jobs one by one while another member has all GPUs, and weighs the processes that then hold them. */
export async function waitingCost(scheduler: Scheduler, count: number): Promise<WaitingCost> {
  const [holder, member] = [await scheduler.member(), await scheduler.member()];
  await holder
    .shell(holder.submit({ name: "hold", command: "sleep 3600", gpus: GPUS, limitMinutes: 60 }, "hold"))
    .output();
  await sleep(SETTLING_MS);
  const jobs = Array.from({ length: count }, (_, at) => ({
    name: `job-${at}`,
    command: "true",
    gpus: 1,
    limitMinutes: 5,
  }));
  const stamp = 'echo "$EPOCHREALTIME"';
  const script = [stamp, ...jobs.flatMap((job) => [member.submit(job, "waiting"), stamp])].join("\n");
  const stamps = (await runScript(member, script)).trim().split("\n").map(Number);
  await sleep(SETTLING_MS);
  const processes = processesWith(member.marker);
  const cpuMs = (): number => processes.reduce((sum, folder) => sum + cpuMsOf(folder), 0);
  const before = cpuMs();
  await sleep(IDLE_WINDOW_MS);
  const kib = processes.map((folder) =>
    numberIn(readFileSync(`${folder}/smaps_rollup`, "utf8"), /^Pss:\s+(\d+)/m),
  );
  return {
    submitMs: quantile(
      stamps.slice(1).map((stamp, at) => 1000 * (stamp - (stamps[at] ?? 0))),
      0.5,
    ),
    memoryMiB: Math.round(kib.reduce((sum, each) => sum + each, 0) / 1024),
    corePercent: rounded((100 * (cpuMs() - before)) / IDLE_WINDOW_MS, 1),
  };
}

/** Runs lines that may be too long for an argument. */
export function runScript(member: Member, lines: string): Promise<string> {
  writeFileSync(join(member.folder, "script.sh"), lines);
  return member.shell(". ./script.sh").output();
}

/** Returns the folders in /proc of the processes that have a variable. */
function processesWith(variable: string): string[] {
  return readdirSync("/proc")
    .map((name) => `/proc/${name}`)
    .filter((folder) => {
      try {
        return /\d$/.test(folder) && readFileSync(`${folder}/environ`, "utf8").split("\0").includes(variable);
      } catch {
        return false; // It has ended.
      }
    });
}
