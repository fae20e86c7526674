import { mkdirSync, rmSync, watch } from "node:fs";
import { join } from "node:path";
import { type DekuperError, isDekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { isUnreadableRecord } from "../../model/record-format.ts";
import type { RecordStore } from "../../run/host.ts";
import { OUTCOME_LOG_FORMAT } from "../../run/outcome-log.ts";
import type { RunRecord } from "../../run/record.ts";
import { fromStored, RUN_RECORD_FORMAT, toStored } from "../../run/record-format.ts";
import { headOf } from "../../run/record-heads.ts";
import { RunFiles } from "../older-formats/run-files.ts";
import { readRecord, tryReadRecord, writeRecord } from "../record-file.ts";
import { taskIdsIn } from "../run-folder.ts";
import { groupFolder } from "./group-folder.ts";
import { readThroughCache } from "./record-cache.ts";
import type { RecordIndex } from "./record-index.ts";

const recordPath = (folder: string, id: Hex): string => join(folder, "records", `${id}.json`);

/** Returns undefined if the record is missing. Throws as `readRecord` does. */
export function readRunRecord(folder: string, id: Hex): RunRecord | undefined {
  const path = recordPath(folder, id);
  return readThroughCache(path, () => {
    const stored = readRecord(RUN_RECORD_FORMAT, path);
    return stored && fromStored(stored, path);
  });
}

function watchRecords(folder: string, onChange: (id: Hex) => void, signal: AbortSignal): void {
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    watch(folder, { signal, persistent: false }, (_, name) => {
      if (name && /^0x[0-9a-f]{64}\.json$/.test(name)) onChange(name.slice(0, -".json".length) as Hex);
    }).on("error", () => undefined);
  } catch {
    // The system has run out of watches. A watch only brings the news sooner than the next poll.
  }
}

/** Stores each run record in `records/ID.json`. `onUnreadable` is called for each record that has to be skipped. */
export function recordFolder(
  folder: string,
  index: RecordIndex,
  onUnreadable?: (error: DekuperError) => void,
): RecordStore {
  const outcomesPath = join(folder, "providers", "outcomes.json");
  const read = (id: Hex, isStrict: boolean): RunRecord | undefined => {
    try {
      return readRunRecord(folder, id);
    } catch (error) {
      if (!isUnreadableRecord(error) || (isStrict && !isDekuperError(error, "STATE_DAMAGED"))) throw error;
      onUnreadable?.(error);
      return undefined;
    }
  };
  const listIds = (): Promise<Hex[]> => taskIdsIn(join(folder, "records"), onUnreadable);
  return {
    load: async (id) => read(id, true),
    save: async (record) => {
      const path = recordPath(folder, record.id);
      const wasClosed = tryReadRecord(RUN_RECORD_FORMAT, path)?.isClosed;
      writeRecord(RUN_RECORD_FORMAT, path, toStored(record));
      if (wasClosed) index.noteChange();
      if (record.deletion === undefined) return;
      index.discard();
      rmSync(`${path}.damaged.backup`, { force: true });
    },
    all: async (isStrict) => (await listIds()).flatMap((id) => read(id, isStrict) ?? []),
    heads: async (isStrict) =>
      index.headsOf(await listIds(), (id) => {
        const record = read(id, isStrict);
        return record && headOf(record);
      }),
    watch: (onChange, signal) => watchRecords(join(folder, "records"), onChange, signal),
    groups: groupFolder(folder, onUnreadable),
    notesOf: (taskId) => new RunFiles(folder, taskId, onUnreadable).notes(),
    outcomes: {
      load: async () => tryReadRecord(OUTCOME_LOG_FORMAT, outcomesPath, onUnreadable),
      save: async (log) => writeRecord(OUTCOME_LOG_FORMAT, outcomesPath, log),
    },
  };
}
