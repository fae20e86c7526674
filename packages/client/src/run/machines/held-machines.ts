/**
 * The machines that nodes are holding for the next jobs of this process. Each goes to at most one run, which tries it once.
 * Nothing here has to survive a crash: the next supervisor releases a machine that no record has taken.
 * See docs/internals/jobs.md.
 */

import type { Hex } from "viem";
import { Alarm } from "../../base/clock.ts";
import type { Account } from "../account.ts";
import type { RecordStore } from "../host.ts";
import { lineOf } from "../line/line.ts";
import type { RunRecord } from "../record.ts";
import { fitsMachine, type MachineHold, mayShareMachine } from "./fit.ts";

/** How long a machine waits for any run that can take it, and how often it looks. */
const TAKER_WAIT_MS = 1_500;
const TAKER_POLL_MS = 100;
/** How long it waits for the search of the run whose turn it is, before a later run gets it. */
const SEARCH_WAIT_MS = 3_000;
/** How long it waits for a run that has been woken for it. On a busy machine, that can take seconds. */
const CALLED_WAIT_MS = 10_000;

export interface HeldMachine {
  /** The run that has ended on it. */
  readonly holder: RunRecord;
  readonly hold: MachineHold;
  /** Resolves once the holder's end is recorded. */
  readonly recorded: Promise<unknown>;
}

interface Entry extends HeldMachine {
  state: "free" | "tried" | "taken" | "failed";
  /** The run that has been woken for it. */
  called?: Hex | undefined;
  readonly alarm: Alarm;
}

/** Tells whether a run's node should hold its machine when it ends. */
export const hasNextJob = (account: Account, record: RunRecord): boolean =>
  mayShareMachine(record) && lineOf(account).hasWaiting(record);

const pools = new WeakMap<RecordStore, HeldMachines>();

export function heldMachinesOf(account: Account): HeldMachines {
  const pool = pools.get(account.host.store) ?? new HeldMachines(account);
  pools.set(account.host.store, pool);
  return pool;
}

class HeldMachines {
  readonly #account: Account;
  /** By the holder's id. */
  readonly #entries = new Map<Hex, Entry>();

  constructor(account: Account) {
    this.#account = account;
  }

  /** Adds a machine. Call it before its holder's end is recorded, since that may wake a run which would then order another. */
  offer(machine: HeldMachine): void {
    const alarm = new Alarm(this.#account.host.clock);
    this.#entries.set(machine.holder.id, { ...machine, state: "free", alarm });
    machine.recorded.catch(() => this.#entries.delete(machine.holder.id)); // the holder's step reports it
  }

  /** Lets a run `start` on a machine that fits it. Returns false if there is none. */
  async use(record: RunRecord, start: (machine: HeldMachine) => Promise<void>): Promise<boolean> {
    const entry = this.#freeFor(record);
    if (entry === undefined) return false;
    entry.state = "tried";
    try {
      await start(entry);
      entry.state = "taken";
      return true;
    } finally {
      if (entry.state === "tried") entry.state = "failed";
      entry.alarm.ring();
    }
  }

  /**
   * Wakes a waiting run for a holder's machine, and then withdraws it. Returns true if a job has started on it. Otherwise
   * only the records can tell.
   */
  async passOn(holder: Hex, signal: AbortSignal): Promise<boolean> {
    const entry = this.#entries.get(holder);
    if (entry === undefined) return false;
    const [line, { clock }] = [lineOf(this.#account), this.#account.host];
    const began = clock.now();
    let until = began + TAKER_WAIT_MS;
    const isWanted = (): boolean => clock.now() < until && line.hasWaiting(entry.holder);
    try {
      while (entry.state === "tried" || (entry.state === "free" && isWanted())) {
        // A run that was woken goes back to sleep if its record has changed meanwhile.
        if (entry.state === "free" && !(entry.called && line.isCalled(entry.called))) {
          const fits = (next: RunRecord): boolean => fitsMachine(next, entry.holder, entry.hold);
          entry.called = line.wakeNext(entry.holder, fits, clock.now() < began + SEARCH_WAIT_MS);
          if (entry.called) until = began + CALLED_WAIT_MS;
        }
        await entry.alarm.sleep(TAKER_POLL_MS, signal);
      }
    } finally {
      if (entry.state === "free") entry.state = "failed";
      if (entry.state !== "tried") this.#entries.delete(holder);
    }
    return entry.state === "taken";
  }

  #freeFor(record: RunRecord): Entry | undefined {
    const free = [...this.#entries.values()].filter(({ state }) => state === "free");
    return (
      free.find(({ called }) => called === record.id) ??
      free.find(({ called, holder, hold }) => called === undefined && fitsMachine(record, holder, hold))
    );
  }
}
