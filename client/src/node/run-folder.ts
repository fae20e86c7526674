import { mkdir, readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Hex } from "viem";
import type { Run, RunStore } from "../run.ts";
import { decodeRun, encodeRun } from "../run-record.ts";
import { writeWhole } from "./write-whole.ts";

/** Keeps runs in a folder, one file each. Only the owner can read them, because a spec may contain passwords. */
export function runFolder(folder: string): RunStore {
  const load = async (taskId: Hex): Promise<Run | undefined> => {
    const text = await readFile(join(folder, `${taskId}.json`), "utf8").catch(() => undefined);
    return text === undefined ? undefined : decodeRun(text);
  };
  return {
    load,
    save: async (run) => {
      await mkdir(folder, { recursive: true, mode: 0o700 });
      await writeWhole(join(folder, `${run.taskId}.json`), encodeRun(run)); // synced, because the order is sent next
    },
    all: async () => {
      const names = (await readdir(folder).catch(() => [])).filter((name) =>
        /^0x[0-9a-f]{64}\.json$/.test(name),
      );
      const runs = await Promise.all(names.map((name) => load(name.slice(0, -".json".length) as Hex)));
      return runs.flatMap((run) => run ?? []).sort((left, right) => orderedAt(right) - orderedAt(left));
    },
  };
}

/** When the newest order of a run was about to expire, Unix time. */
const orderedAt = ({ leases }: Run) => Math.max(...leases.map(({ orderBefore }) => orderBefore));
