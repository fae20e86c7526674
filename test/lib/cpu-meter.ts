/**
 * Measures the CPU time of a suite. The kernel adds a process's time to the parent that waits for it, which is exact but misses
 * detached daemons and pods. Those are sampled from /proc, so the result is a lower bound: it lacks what they use after the last sample.
 */
import { allProcesses } from "@dekuper/kubernetes/processes";
import { readOfProcess } from "@dekuper/protocol/host";

const SAMPLE_MS = 1_000;
const PAGES_PER_MIB = 256;
/** Linux's USER_HZ, the unit of the times in /proc. */
const TICKS_PER_SECOND = 100;

/** A process as it was last seen. */
export interface Usage {
  parent: Usage | undefined;
  ownSeconds: number;
  /** Time of the children that it has waited for. */
  reapedSeconds: number;
  hasEnded: boolean;
}

/** Adds up processes without counting one twice. An ended child is part of its parent's time, unless the parent never waited for it. */
export function totalSeconds(processes: readonly Usage[]): number {
  const byParent = Map.groupBy(processes, ({ parent, hasEnded }) => (hasEnded ? parent : undefined));
  const below = (parent: Usage | undefined): number =>
    (byParent.get(parent) ?? []).reduce(
      (sum, child) => sum + child.ownSeconds + Math.max(child.reapedSeconds, below(child)),
      0,
    );
  return below(undefined);
}

/** Wraps a command in a shell that outlives it, and then writes the output of `times` to descriptor 3. */
export const timed = (command: readonly string[]): [string, string[]] => [
  "/bin/sh",
  ["-c", 'trap : TERM; "$@" 3>&-; code=$?; times >&3; exit $code', "sh", ...command],
];

export class CpuMeter {
  /** The most resident memory of any sample. It counts shared pages once for each process. */
  peakMiB = 0;
  #pages = 0;
  readonly #marker: string;
  readonly #all: Usage[] = [];
  /** Every living process; undefined for those that are not the suite's. */
  readonly #living = new Map<number, Usage | undefined>();
  readonly #shell: Usage;
  readonly #timer = setInterval(() => this.#sample(), SAMPLE_MS).unref();

  /** Follows the shell of `timed`, each process with `marker` in its environment or arguments, and their descendants. */
  constructor(shellPid: number, marker: string) {
    this.#marker = marker;
    this.#shell = this.#add();
    this.#living.set(shellPid, this.#shell);
  }

  /** Returns the CPU seconds. `times` is what the shell wrote, and empty if it was killed. */
  stop(times: string): number {
    clearInterval(this.#timer);
    this.#sample();
    this.#shell.reapedSeconds = [...times.matchAll(/(\d+)m(\d+)[.,](\d+)s/g)].reduce(
      (sum, [, minutes, seconds, fraction]) => sum + 60 * Number(minutes) + Number(`${seconds}.${fraction}`),
      0,
    );
    return totalSeconds(this.#all);
  }

  #add(): Usage {
    const usage = { parent: undefined, ownSeconds: 0, reapedSeconds: 0, hasEnded: false };
    this.#all.push(usage);
    return usage;
  }

  #sample(): void {
    const pids = new Set(allProcesses());
    for (const [pid, usage] of this.#living) {
      if (pids.has(pid)) continue;
      if (usage) usage.hasEnded = true;
      this.#living.delete(pid);
    }
    this.#pages = 0;
    for (const pid of pids) if (!this.#living.has(pid) || this.#living.get(pid)) this.#read(pid);
    this.peakMiB = Math.max(this.peakMiB, Math.ceil(this.#pages / PAGES_PER_MIB));
  }

  #read(pid: number): void {
    const stat = readOfProcess(pid, "stat");
    if (stat === "") return;
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    /** Numbered as in proc_pid_stat(5). */
    const field = (number: number): number => Number(fields[number - 3]);
    const parentPid = field(4);
    // A process that is being reaped has no parent any more.
    if (parentPid === 0 && this.#living.has(pid)) return;
    if (!this.#living.has(parentPid)) this.#read(parentPid);
    const parent = this.#living.get(parentPid);
    const isMarked = (file: string): boolean => readOfProcess(pid, file).includes(this.#marker);
    if (!this.#living.has(pid))
      this.#living.set(pid, parent || isMarked("environ") || isMarked("cmdline") ? this.#add() : undefined);
    const usage = this.#living.get(pid);
    if (usage === undefined) return;
    this.#pages += field(24);
    usage.parent = parent;
    usage.ownSeconds = (field(14) + field(15)) / TICKS_PER_SECOND;
    usage.reapedSeconds = (field(16) + field(17)) / TICKS_PER_SECOND;
  }
}
