/** Nodes and runs of one volume in memory. They save as agent and daemon do; the client's rules are the real ones. */
import {
  type KeptSave,
  newestSaves,
  replicaOfVolume,
  stampOf,
  type TreeFile,
  type TreeIndex,
} from "@dekuper/protocol";
import { type Hex, pad, sha256, toHex } from "viem";
import { historyOf, type Replica, type VolumeHistory } from "../src/data/volumes/history.ts";
import { VolumeMerger } from "../src/data/volumes/merge.ts";
import { address } from "./builders.ts";

export type Files = Record<string, string>;

const hexOf = (number: number): Hex => pad(`0x${number.toString(16).padStart(8, "0")}`, { dir: "right" });

export interface WorldRun {
  readonly taskId: Hex;
  /** What its folder has now. */
  files(): Files;
  /** Changes files, deletes those with null, and saves. */
  save(changes?: Readonly<Record<string, string | null>>): WorldRun;
  end(): void;
}

export class VolumeWorld {
  readonly silent: Set<number> = new Set();
  /** By node. */
  readonly replicas: Map<number, Replica> = new Map();
  readonly #released: readonly number[];
  readonly #trees = new Map<string | undefined, readonly TreeFile[]>();
  readonly #runs: {
    taskId: Hex;
    orderedAt: number;
    leases: [{ node: Hex; state: "running" | "completed"; endedAt?: number }];
  }[] = [];
  #now = 100;

  /** `released`: the nodes whose saves date from release 0.2.0. */
  constructor(released: readonly number[] = []) {
    this.#released = released;
  }

  history(): VolumeHistory {
    return historyOf(
      [...this.replicas].flatMap(([node, replica]) => (this.silent.has(node) ? [] : replica)),
      this.#runs,
    );
  }

  merge(): VolumeMerger {
    const merge = new VolumeMerger();
    for (const side of this.history().sides) merge.add(side, indexWith(this.#trees.get(side.root)));
    return merge;
  }

  /** What the next run would find. */
  files(): Files {
    return filesOf(this.merge().tree().index.files);
  }

  start(at: number): WorldRun {
    const { parents } = this.history();
    const files = new Map(
      this.merge()
        .tree()
        .index.files.map((file) => [file.path, file]),
    );
    const place = { node: address(at), id: hexOf(at) };
    const taskId = hexOf(this.#runs.length + 1);
    const leases: [{ node: Hex; state: "running" | "completed"; endedAt?: number }] = [
      { ...place, state: "running" },
    ];
    this.#runs.unshift({ taskId, orderedAt: ++this.#now, leases });
    const isReleased = this.#released.includes(at);
    const { replica = `${place.id.slice(2, 10)}0000abcd`, lines = 0 } = this.replicas.get(at) ?? {};
    let own: KeptSave = { line: lines + 1, number: 0, taskId, parents, bytes: 0, savedAt: 0, isOpen: true };
    const record = (change: Partial<KeptSave>) => {
      own = { ...own, ...change };
      if (isReleased)
        return void (own.number > 0 && change.root && this.replicas.set(at, migratedReplica(place, own)));
      const { saves = [], lines: count = 0 } = this.replicas.get(at) ?? {};
      const all = [...saves.filter(({ line }) => line !== own.line), own].map((save) => ({
        ...save,
        replica,
      }));
      const newest = newestSaves(all.filter(({ number }) => number > 0));
      const staying = all.filter((save) => save.isOpen || newest.includes(save));
      this.replicas.set(at, { ...place, replica, lines: Math.max(count, own.line), saves: staying });
    };
    record({});
    const run: WorldRun = {
      taskId,
      files: () => filesOf([...files.values()]),
      save: (changes = {}) => {
        const [number, savedAt] = [own.number + 1, ++this.#now];
        for (const [path, text] of Object.entries(changes))
          if (text === null) files.delete(path);
          else files.set(path, { path, mode: 0o644, mtime: savedAt, size: 1, parts: [], sum: text });
        for (const [path, file] of files)
          files.set(path, {
            ...file,
            by: isReleased ? undefined : (file.by ?? stampOf({ ...own, replica, number })),
          });
        const root = sha256(toHex(savedAt));
        this.#trees.set(root, [...files.values()]);
        record({ number, savedAt, root });
        return run;
      },
      end: () => {
        Object.assign(leases[0], { state: "completed", endedAt: ++this.#now });
        record({ isOpen: false });
      },
    };
    return run;
  }
}

/** What a daemon's migration makes of the single tree that release 0.2.0 stored for a volume. */
function migratedReplica(
  place: Pick<Replica, "node" | "id">,
  { root, bytes, taskId, savedAt }: KeptSave,
): Replica {
  const replica = replicaOfVolume(place.id);
  const parents = { [replica]: { lines: savedAt - 1, counts: {} } };
  const save = { root, bytes, taskId, savedAt, line: savedAt, number: 1, parents, isBlind: true };
  return { ...place, replica, lines: savedAt, saves: [save] };
}

export const indexWith = (files: readonly TreeFile[] = [], more: Partial<TreeIndex> = {}): TreeIndex => ({
  ...{ version: 1, parts: [], files: [...files], links: [], folders: [], skipped: [], unnamed: 0 },
  ...more,
});

/** A file's `sum` is its text here. */
const filesOf = (files: readonly TreeFile[]): Files =>
  Object.fromEntries(files.map(({ path, sum = "" }) => [path, sum]));
