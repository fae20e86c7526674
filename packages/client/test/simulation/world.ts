import { Random } from "./random.ts";
import { Scheduler } from "./scheduler.ts";

/** Unix time at which each history begins, in milliseconds. */
const START_MS = 1_800_000_000_000;

export type Invariant =
  | "nothing is paid twice"
  | "nothing is paid beyond the limits shown"
  | "no lease idles"
  | "a stop ends the pay"
  | "a stop needs only the chain"
  | "an extension holds"
  | "the newest saved work is found"
  | "the result arrives once"
  | "nothing is acknowledged before it is here"
  | "no downloaded model is lost"
  | "a final checkpoint is stored once"
  | "a sweep has each trial once"
  | "no job is lost or mixed"
  | "the jobs' costs add up"
  | "a group starts whole"
  | "a group stays whole"
  | "a group has one bill"
  | "billing ends with the lead"
  | "a managed run fits its money"
  | "the unused money comes back"
  | "every run comes to an end"
  | "a fault of five minutes is visible"
  | "a condition ends with its fault"
  | "a node outside the policy is not even asked for a price"
  | "no error is a surprise";

/** What a process changes outside itself. Each completes "crashes before". */
export const EFFECTS = [
  ...(["saving a record", "writing a result"] as const),
  ...(["the inputs", "a checkpoint", "a result"] as const).map((what) => `copying ${what}` as const),
  ...(["the order", "the stop", "the extension", "a transfer"] as const).map(
    (what) => `sending ${what}` as const,
  ),
  ...(["start", "stop", "pause", "rerun"] as const).map((what) => `the request ${what}` as const),
] as const;
/** Only managed runs have these. */
export const MANAGED_EFFECTS = [
  "sending an entry",
  "sending coin",
  "saving a report",
  "telling the controller",
] as const;
export type Effect = (typeof EFFECTS)[number] | (typeof MANAGED_EFFECTS)[number];

export interface Violation {
  readonly invariant: Invariant;
  readonly words: string;
}

/** The time, the randomness and the log of one history. */
export class World {
  readonly clock = new Scheduler(START_MS);
  readonly random: Random;
  /** Processes often crash at this one, so that rare effects get their crashes too. */
  fragile: Effect;
  readonly lines: string[] = [];
  /** The kinds of events and the phases that the history has had. */
  readonly reached = new Set<string>();
  /** The first one. It ends the history. */
  violation: Violation | undefined;
  /** True in the last part of a history, in which nothing new goes wrong. */
  isCalm = false;

  constructor(seed: number) {
    this.random = new Random(seed);
    this.fragile = this.random.pick(EFFECTS);
  }

  /** Unix time, seconds. */
  get now(): number {
    return Math.floor(this.clock.now() / 1000);
  }

  note(words: string, reached?: string): void {
    if (reached !== undefined) this.reached.add(reached);
    if (this.violation !== undefined) return;
    this.lines.push(`${((this.clock.now() - START_MS) / 1000).toFixed(3).padStart(9)}  ${words}`);
  }

  fail(invariant: Invariant, words: string): void {
    this.note(`VIOLATED: ${invariant}. ${words}`);
    this.violation ??= { invariant, words };
  }

  /** Decides whether something goes wrong. */
  isUnlucky(probability: number): boolean {
    return !this.isCalm && this.random.chance(probability);
  }
}

export const short = (id: string): string => id.slice(0, 8);
