/** What the benchmarks of many jobs need from a scheduler with eight GPUs. Everything goes through its command. */
import type { Program } from "../../test/kit/program.ts";

export const GPUS = 8;

export interface Job {
  readonly name: string;
  /** A line of `sh`. */
  readonly command: string;
  readonly gpus: number;
  readonly limitMinutes: number;
}

export interface Scheduler extends AsyncDisposable {
  /** Its column's heading. */
  readonly name: string;
  member(): Promise<Member>;
}

/** A user with a folder. The methods that return text return lines of bash, which `shell` runs. */
export interface Member {
  readonly folder: string;
  /** The variable, as `NAME=VALUE`, that marks the processes which hold this user's waiting jobs. */
  readonly marker: string;
  shell(lines: string): Program;
  /** Queues a job without waiting for it. */
  submit(job: Job, batch: string): string;
  /** Runs `count` jobs of one GPU with the same command, as one submission. */
  list(command: string, count: number, batch: string): string;
  /** The same with the job's number in a variable. */
  sweep(command: string, count: number, batch: string): string;
  /** The pattern of a batch's logs, below `folder`. */
  logsOf(batch: string): string;
  /** The seconds of one-GPU jobs that the user has paid for. Unset where nobody pays. */
  billedSeconds?(): Promise<number>;
}
