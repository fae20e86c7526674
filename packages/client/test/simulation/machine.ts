import type { BundleInfo, Digest, SourceFolder } from "@dekuper/protocol";
import type { Hex } from "viem";
import { Alarm } from "../../src/base/clock.ts";
import type { CheckpointStore } from "../../src/data/checkpoint.ts";
import { type MemorySink, memorySink } from "../../src/data/sink.ts";
import { bytesFile } from "../../src/data/sources.ts";
import { EMPTY_USER_TRUST, type UserTrust } from "../../src/model/user-trust.ts";
import { untouchedMembers } from "../../src/run/groups/member-store.ts";
import { type GroupRecord, groupText, isOpenGroup } from "../../src/run/groups/record.ts";
import type { Host, HostFiles, LockHolder, Locks, RecordStore, ReleaseLock } from "../../src/run/host.ts";
import type { RunRecord } from "../../src/run/record.ts";
import { recordText } from "../../src/run/record-format.ts";
import { memoryCheckpoints } from "../memory-stores.ts";
import type { Program } from "./program.ts";

export interface MachineObserver {
  onRecord(program: Program, record: RunRecord, before: RunRecord | undefined): void;
  onCopied(id: Hex, checkpoint: BundleInfo): void;
  /** Called where Node copies a result to the task's `output.to`. */
  onDelivered(program: Program, id: Hex): void;
}

/** The user's disk and locks, in memory. It follows `src/node/host`. */
export class Machine {
  readonly records = new Map<Hex, RunRecord>();
  readonly groups = new Map<string, GroupRecord>();
  /** The last state that was committed to each result folder. */
  readonly folders = new Map<string, MemorySink>();
  /** The runs whose inputs were copied in full at some time. */
  readonly copied = new Set<Hex>();
  readonly newestCheckpoints = new Map<Hex, Digest>();
  trust: UserTrust = EMPTY_USER_TRUST;
  observer: MachineObserver | undefined;
  readonly #admitted = new Set<Hex>();
  readonly #inputs = new Map<Hex, SourceFolder>();
  readonly #checkpoints = new Map<string, CheckpointStore>();
  readonly #holders = new Map<string, LockHolder>();
  readonly #waiting = new Set<Alarm>();

  /** Returns the stored records, and those of the members that have none yet. */
  allRecords(): RunRecord[] {
    return [...this.records.values(), ...this.#untouched()];
  }

  #untouched(): RunRecord[] {
    return untouchedMembers([...this.groups.values()], [...this.records.values()]);
  }

  hostOf(program: Program): Host {
    const { clock } = program.world;
    return { clock, store: this.#store(program), locks: this.#locks(program), files: this.#files(program) };
  }

  #store(program: Program): RecordStore {
    return {
      load: (id) => program.read(() => this.records.get(id)),
      all: () => program.read(() => [...this.records.values()]),
      save: (record) =>
        program.effect("saving a record", () => {
          const [before, stored] = [
            this.records.get(record.id) ?? this.#untouched().find(({ id }) => id === record.id),
            recordText.decode(recordText.encode(record)),
          ];
          if (stored.createdAt !== before?.createdAt && !stored.terms?.waits) this.copied.delete(record.id);
          this.records.set(record.id, stored);
          this.observer?.onRecord(program, stored, before);
        }),
      groups: {
        load: (id) => program.read(() => this.groups.get(id)),
        open: () => program.read(() => [...this.groups.values()].filter(isOpenGroup)),
        save: (group) =>
          program.effect("saving a record", () => {
            this.groups.set(group.id, groupText.decode(groupText.encode(group)));
            for (const record of this.#untouched()) {
              if (!this.#admitted.has(record.id)) this.observer?.onRecord(program, record, undefined);
              this.#admitted.add(record.id);
            }
          }),
      },
    };
  }

  #locks(program: Program): Locks {
    const claim = (name: string): ReleaseLock | undefined => {
      if (this.#holders.has(name)) return undefined;
      const holder = { pid: program.pid };
      const release = (): void => {
        if (this.#holders.get(name) !== holder) return;
        this.#holders.delete(name);
        for (const alarm of this.#waiting) alarm.ring();
      };
      this.#holders.set(name, holder);
      program.atEnd(release);
      return release;
    };
    return {
      take: async (name, { signal, onHeld } = {}) => {
        for (;;) {
          const release = await program.read(() => claim(name));
          if (release !== undefined) return release;
          const holder = this.#holders.get(name);
          if (holder === undefined) continue;
          onHeld?.(holder);
          const alarm = new Alarm(program.world.clock);
          this.#waiting.add(alarm);
          await alarm.sleep(10_000, signal).finally(() => this.#waiting.delete(alarm));
        }
      },
      holderOf: (name) => program.read(() => this.#holders.get(name)),
      supervise: ({ id }) => program.read(() => claim(`supervisor ${id}`)),
      supervisorOf: ({ id }) => program.read(() => this.#holders.get(`supervisor ${id}`)),
    };
  }

  #files(program: Program): HostFiles {
    const defaultFolder = ({ id }: RunRecord): string => `/results/${id}`;
    const output: HostFiles["output"] = async (record, folder = record.folder ?? defaultFolder(record)) => {
      const sink = memorySink();
      const commit = async (): Promise<void> => {
        await sink.commit();
        await program.effect("writing a result", () => this.folders.set(folder, sink));
      };
      return { ...sink, commit };
    };
    return {
      defaultFolder,
      output,
      outputCopy: async ({ folder = "" }) => (await program.read(() => this.folders.get(folder)))?.copy?.(),
      checkpoints: ({ id }) => {
        const store = this.#checkpoints.get(id) ?? memoryCheckpoints();
        this.#checkpoints.set(id, store);
        return () => ({
          ...store,
          retain: async () => undefined,
          commit: (checkpoint) =>
            program.effect("copying a checkpoint", () => {
              void store.commit(checkpoint);
              this.newestCheckpoints.set(id, checkpoint.digest);
              this.observer?.onCopied(id, checkpoint);
            }),
        });
      },
      saveInputs: async (id, { files }) => {
        const copies = files.map(async (file) => ({
          ...file,
          ...bytesFile(file.path, await file.read(0, file.size)),
        }));
        const copy = { files: await Promise.all(copies) };
        await program.effect("copying the inputs", () => {
          this.#inputs.set(id, copy);
          this.copied.add(id);
        });
      },
      loadInputs: ({ task }) => program.read(() => task?.inputs && this.#inputs.get(task.inputs)),
      dropInputs: (id) => program.read(() => void this.#inputs.delete(id)),
      erase: async () => undefined, // no history deletes a run
      pinInputs: async () => ({
        remoteInputs: [],
        runInputs: { inputs: [], parts: [], pinned: [], size: 0 },
        signInputs: undefined,
      }),
      deliver: async (record, { fetch, folder = record.folder ?? defaultFolder(record) }) => {
        const fetched = await fetch(await output(record, folder));
        if (!record.isDelivered)
          await program.effect("copying a result", () => this.observer?.onDelivered(program, record.id));
        return { ...fetched, folder, outputPath: `${folder}/output`, logPath: `${folder}/log` };
      },
    };
  }
}
