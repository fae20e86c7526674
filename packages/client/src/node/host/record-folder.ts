import { join } from "node:path";
import { type DekuperError, isDekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { isUnreadableRecord } from "../../model/record-format.ts";
import type { RecordStore } from "../../run/host.ts";
import { OUTCOME_LOG_FORMAT } from "../../run/outcome-log.ts";
import type { RecordHead, RunRecord } from "../../run/record.ts";
import { fromStored, RUN_RECORD_FORMAT, toStored } from "../../run/record-format.ts";
import { headOf } from "../../run/record-heads.ts";
import { readRecord, tryReadRecord, writeRecord } from "../record-file.ts";
import { taskIdsIn } from "../run-folder.ts";
import type { LegacyRecords } from "./former-records.ts";
import type { FileLocks } from "./locks.ts";
import type { RecordIndex, RecordLocation } from "./record-index.ts";

type RecordReader = () => RunRecord | undefined;

/** Stores each run record in `records/ID.json`. `onUnreadable` is called for each record that has to be skipped. */
export function recordFolder(
  folder: string,
  former: LegacyRecords,
  locks: FileLocks,
  index: RecordIndex,
  onUnreadable?: (error: DekuperError) => void,
): RecordStore {
  const pathOf = (id: Hex) => join(folder, "records", `${id}.json`);
  const outcomesPath = join(folder, "providers", "outcomes.json");
  const readOwn = (id: Hex): RunRecord | undefined => {
    const stored = readRecord(RUN_RECORD_FORMAT, pathOf(id));
    return stored && former.merge(fromStored(stored, pathOf(id)));
  };
  const tried = (read: () => RunRecord | undefined, isStrict: boolean): RunRecord | undefined => {
    try {
      return read();
    } catch (error) {
      if (!isUnreadableRecord(error) || (isStrict && !isDekuperError(error, "STATE_DAMAGED"))) throw error;
      onUnreadable?.(error);
      return undefined;
    }
  };
  const listed = () =>
    Promise.all([taskIdsIn(join(folder, "records"), onUnreadable), taskIdsIn(folder, onUnreadable)]);
  /** Calls `take` for each record file, skipping the mirror files written for earlier releases. */
  const each = <Item>(
    [ids, taskIds]: readonly [Hex[], Hex[]],
    isStrict: boolean,
    take: (shelf: RecordLocation, id: Hex, read: RecordReader) => Item | undefined,
    idsOf: (item: Item) => Pick<RecordHead, "id" | "taskId">,
  ): Item[] => {
    const items: Item[] = [];
    const others = new Set<Hex | undefined>(taskIds);
    for (const id of ids) {
      const item = take("own", id, () => tried(() => readOwn(id), isStrict));
      if (item === undefined) continue;
      items.push(item);
      others.delete(id);
      others.delete(idsOf(item).taskId);
    }
    for (const taskId of others as Set<Hex>) {
      const item = take("former", taskId, () => tried(() => former.read(taskId, isStrict), isStrict));
      if (item !== undefined) items.push(item);
    }
    return items;
  };
  return {
    load: async (id) => tried(() => readOwn(id), true) ?? tried(() => former.read(id, false), true),
    save: async (record) => {
      const { isShared, ...follower } = locks.followerOf(record);
      former.write(record, follower, isShared);
      const wasClosed = tryReadRecord(RUN_RECORD_FORMAT, pathOf(record.id))?.isClosed;
      writeRecord(RUN_RECORD_FORMAT, pathOf(record.id), toStored(record));
      if (wasClosed) index.noteChange();
    },
    all: async (isStrict) => each(await listed(), isStrict, (_shelf, _id, read) => read(), headOf),
    heads: async (isStrict) => {
      const files = await listed();
      return index.use((known) => {
        const take = (shelf: RecordLocation, id: Hex, read: RecordReader) =>
          known(shelf, id, () => {
            const record = read();
            return record && headOf(record);
          });
        return each(files, isStrict, take, (head) => head);
      });
    },
    notesOf: (taskId) => former.notesOf(taskId),
    outcomes: {
      load: async () => tryReadRecord(OUTCOME_LOG_FORMAT, outcomesPath, onUnreadable),
      save: async (log) => writeRecord(OUTCOME_LOG_FORMAT, outcomesPath, log),
    },
  };
}
