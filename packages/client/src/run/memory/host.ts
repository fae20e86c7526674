/** An in-memory `Host`, which needs neither a disk nor a database. Its contents are lost when the page closes. */
import { DekuperError, type Hex, type SourceFolder } from "@dekuper/protocol";
import type { Address } from "viem";
import { getOrCreate } from "../../base/cached.ts";
import { systemClock } from "../../base/clock.ts";
import { runInputsOf } from "../../task/sources/run-inputs.ts";
import type { PreparedTask } from "../../task/task.ts";
import { type GroupRecord, isOpenGroup } from "../groups/record.ts";
import type { Host, HostFiles, LockHolder, Locks, OutcomeLog, ReleaseLock } from "../host.ts";
import { type LocalRun, localRunOf } from "../local-run.ts";
import type { RunRecord } from "../record.ts";
import { RunCopies } from "./copies.ts";

/** The part of a host that gives a page its own copies of each run's output and checkpoints, so that the run can outlive its provider. */
const filesInMemory = (
  copiesOf: (id: Hex) => RunCopies,
): Omit<HostFiles, "saveInputs" | "loadInputs" | "dropInputs" | "erase"> => ({
  arePrivate: true,
  output: async ({ id }) => copiesOf(id).output,
  outputCopy: async ({ id }) => copiesOf(id).output.copy?.(),
  checkpoints: ({ id }) => copiesOf(id).checkpoints,
  onStatus: ({ id }, sites) => copiesOf(id).measure(sites),
  holdsAllCopies: (id) => copiesOf(id).fits,
  requireCopies: ({ id }) => {
    const { fits, isWanted } = copiesOf(id);
    if (fits) return;
    throw new DekuperError(
      "WRONG_STATE",
      isWanted
        ? "The run's files were too large for a page to carry them to another provider."
        : "The provider ended the run while no page followed it, so it was not moved.",
      { details: isWanted ? {} : { isUnfollowed: true } },
    );
  },
  pinInputs: async ({ file, runs, signal }) => ({
    remoteInputs: [],
    runInputs: await runInputsOf(file, runs, signal),
    signInputs: undefined,
  }),
});

/** How a page that stores the sources of its tasks builds a run's inputs or its whole task again. */
interface TaskSources {
  inputsOf(run: LocalRun): Promise<SourceFolder | undefined>;
  /** Needed for a run that was stored without its task. `consumer` is the key that ordered it. */
  taskOf(run: LocalRun, consumer: Address, signal?: AbortSignal): Promise<PreparedTask | undefined>;
  /** Deletes what the page has stored of these runs, besides their records. */
  erase(runs: readonly LocalRun[]): Promise<void>;
}

/** The files of a host that needs no copy of a task's inputs, because it can build them again. */
export const filesFromSources = (copiesOf: (id: Hex) => RunCopies, sources: TaskSources): HostFiles => ({
  ...filesInMemory(copiesOf),
  saveInputs: async () => undefined,
  dropInputs: async () => undefined,
  erase: (records) => sources.erase(records.map(localRunOf)),
  loadInputs: (record) => sources.inputsOf(localRunOf(record)),
  rebuildTask: (record, _, signal) => sources.taskOf(localRunOf(record), record.consumer, signal),
});

export function memoryHost(): Host {
  const records = new Map<Hex, RunRecord>();
  const groups = new Map<string, GroupRecord>();
  const inputs = new Map<Hex, SourceFolder>();
  const copies = new Map<Hex, RunCopies>();
  let outcomes: OutcomeLog | undefined;
  return {
    clock: systemClock,
    locks: memoryLocks(),
    store: {
      load: async (id) => records.get(id),
      save: async (record) => void records.set(record.id, record),
      all: async () => [...records.values()],
      groups: {
        load: async (id) => groups.get(id),
        save: async (group) => void groups.set(group.id, group),
        open: async () => [...groups.values()].filter(isOpenGroup),
      },
      outcomes: {
        load: async () => outcomes,
        save: async (log) => {
          outcomes = log;
        },
      },
    },
    files: {
      ...filesInMemory((id) => getOrCreate(copies, id, () => new RunCopies())),
      saveInputs: async (id, folder) => void inputs.set(id, folder),
      loadInputs: async ({ task }) => task?.inputs && inputs.get(task.inputs),
      dropInputs: async (id) => void inputs.delete(id),
      erase: async (erased, open) => {
        const shared = new Set(open.map(({ task }) => task?.inputs));
        for (const { id, task } of erased) {
          copies.delete(id);
          if (task?.inputs && !shared.has(task.inputs)) inputs.delete(task.inputs);
        }
      },
    },
  };
}

const LOCK_POLL_MS = 20;

function memoryLocks(): Locks {
  const holders = new Map<string, LockHolder>();
  const tryTake = (name: string): ReleaseLock | undefined => {
    if (holders.has(name)) return undefined;
    const holder = {};
    holders.set(name, holder);
    return () => void (holders.get(name) === holder && holders.delete(name));
  };
  return {
    async take(name, { signal, onHeld } = {}) {
      for (;;) {
        const release = tryTake(name);
        if (release !== undefined) return release;
        onHeld?.({});
        await systemClock.sleep(LOCK_POLL_MS, signal);
      }
    },
    holderOf: async (name) => holders.get(name),
    supervise: async ({ id }) => tryTake(`supervisor ${id}`),
    supervisorOf: async ({ id }) => holders.get(`supervisor ${id}`),
  };
}
