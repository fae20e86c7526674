import type { BundleInfo, Digest, Outcome } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Proposal } from "../../src/run/proposal.ts";
import { isOpenRequest, type RunRecord } from "../../src/run/record.ts";
import type { Lease } from "./chain.ts";
import type { Pod, Saved } from "./pod.ts";
import type { Program } from "./program.ts";

/** Saved work that a provider had at a time, and this machine's copy, which counts once that provider has been silent. */
export interface Work {
  readonly saved: Saved | undefined;
  readonly from: Pod;
  readonly at: number;
  readonly copied?: Saved | undefined;
}

export const reachable = (work: Work | undefined): Saved | undefined =>
  work && (work.from.site.silentAt < work.at ? work.saved : work.copied);

/** What the user has agreed to for one run, and what has become of it. Times are Unix times. */
export interface Entry {
  record: RunRecord;
  readonly proposal: Proposal;
  /** The run whose kept machine it takes. */
  readonly before: Entry | undefined;
  /** The leases that were ordered for it, the oldest first. */
  readonly leases: Lease[];
  /** The newest work that could be had when it was submitted with `resume`. */
  readonly resumes: Work | undefined;
  /** The extensions that the user has agreed to, and the highest "at most" that the user was shown. */
  extensionSeconds: number;
  budget: bigint;
  /** What the user has agreed to add to a kept machine for it, also when the same task was submitted before. */
  readonly warmSeconds: number;
  /** Its own start: its first order, or its submission on a kept machine. */
  startedAt: number | undefined;
  /** When a process that stops it has first changed something. */
  stoppedAt?: number;
  /** The newest checkpoint that this machine has of it. */
  copied?: Saved | undefined;
  /** What the next provider must begin with, at least. */
  owed?: Saved | undefined;
  /** The last move: its order, and what the paused command has saved where and when. */
  move?: Work & { readonly taskId: Hex };
  /** A higher hourly price for its first order, to which the user has agreed. */
  raisedRate?: bigint;
  /** The last command that has started for it, and how that ended. */
  last?: { readonly pod: Pod; readonly round: number; outcome?: Outcome };
  /** The processes that have copied its result, and have not crashed before they noted that. */
  readonly deliverers: Program[];
}

/** What a process has shown its user before it records a run. */
export type Briefing = Pick<Entry, "proposal" | "resumes">;

/** The simulation's own books, which the invariants read. */
export class Ledger {
  readonly entries = new Map<Hex, Entry>();
  readonly briefings = new Map<Program, Briefing>();
  readonly checkpoints = new Map<Digest, Saved>();
  /** The run for which each order was sent. */
  readonly orders = new Map<Hex, Entry>();

  enter(program: Program, record: RunRecord): Entry {
    const known = this.entries.get(record.id);
    const briefing = this.briefings.get(program);
    if (known !== undefined && known.record.createdAt === record.createdAt)
      return Object.assign(known, { record });
    const { proposal, resumes } = briefing as Briefing;
    const before = record.reuses && this.entries.get(record.reuses);
    const entry: Entry = {
      ...{ record, proposal, before, resumes, leases: [], deliverers: [] },
      warmSeconds: (known?.warmSeconds ?? 0) + (proposal.warm?.seconds ?? 0),
      ...{
        extensionSeconds: 0,
        budget: proposal.price?.atMost ?? 0n,
        startedAt: before && program.world.now,
      },
    };
    this.entries.set(record.id, entry);
    return entry;
  }

  noteCopy(id: Hex, { digest }: BundleInfo): void {
    (this.entries.get(id) as Entry).copied = this.checkpoints.get(digest);
  }

  /** Returns the run whose task a pod has now. */
  entryAt({ taskId, round }: Pod): Entry | undefined {
    if (round === undefined || round.number === 1) return this.orders.get(taskId);
    return [...this.entries.values()].find(({ proposal }) => proposal.task.spec.salt === round.spec.salt);
  }

  /** Returns the runs that share a kept machine, and so its bill, with a run. */
  familyOf(entry: Entry): Entry[] {
    const rootOf = (one: Entry): Entry => (one.before === undefined ? one : rootOf(one.before));
    return [...this.entries.values()].filter((other) => rootOf(other) === rootOf(entry));
  }

  /** Tells whether a later run has taken a run's machine. */
  isSuperseded(entry: Entry): boolean {
    return [...this.entries.values()].some(({ before, record }) => before === entry && record.run);
  }
}

/** Returns the leases that are paid for a run: its own, and the one of the machine that it has taken. */
export function leasesOf(entry: Entry): Lease[] {
  const kept = entry.before && entry.record.run ? leasesOf(entry.before) : [];
  return [...kept, ...entry.leases];
}

/** Returns the seconds that a run's record confirms as added. */
export const confirmedSeconds = ({ wishes }: RunRecord): number =>
  wishes.reduce(
    (sum, request) =>
      sum + (request.kind === "extend" && !isOpenRequest(request) && !request.refusal ? request.seconds : 0),
    0,
  );
