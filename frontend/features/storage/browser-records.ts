import {
  type Host,
  OUTCOME_LOG_FORMAT,
  type RunRecord,
  recordText,
} from "@dekuper/client/internal/run-records";
import { decodeRecord, encodeRecord, isUnreadableRecord } from "@dekuper/client/internal/storage";
import type { Address, Hex } from "viem";
import { browserGroupStore } from "./browser-groups.ts";
import { browserStore, databaseProblem } from "./browser-store.ts";
import { eraseLegacyRecord, legacyStopRequestOf, readLegacyRecords } from "./older-formats/run-stores.ts";
import { reportProblem, withBrowserHint } from "./storage-problems.ts";

const encodedRecordStore = browserStore<string>("records");

/**
 * Returns the store for one market's run records. In strict mode, `all` throws if a newer app version has stored data
 * here, so that no order is sent. A record that this version cannot read is never overwritten: the page uses a substitute
 * in memory, which is enough to stop the run.
 */
export function browserRunRecordStore(registry: Address): Host["store"] {
  const prefix = `${registry} `;
  const outcomesKey = `outcomes ${registry}`;
  const inMemory = new Map<Hex, RunRecord>();
  /** Caches decoded records by their text, because the list is read every few seconds and few records change. */
  let decoded = new Map<string, RunRecord | Error>();
  let released: Promise<(RunRecord | Error)[]> | undefined;
  const readReleased = (): Promise<(RunRecord | Error)[]> => {
    released ??= readLegacyRecords(registry);
    return released;
  };
  const decode = (text: string): RunRecord | Error => {
    try {
      return decoded.get(text) ?? recordText.decode(text);
    } catch (error) {
      if (!isUnreadableRecord(error)) throw error;
      return error;
    }
  };
  const readable = (all: readonly (RunRecord | Error)[], isStrict = false): RunRecord[] =>
    all.filter((one): one is RunRecord => {
      if (!isUnreadableRecord(one)) return true;
      reportProblem(`run ${one.code}`, withBrowserHint(one));
      if (isStrict && one.code === "VERSION_UNSUPPORTED") throw withBrowserHint(one);
      return false;
    });
  return {
    load: async (id) => {
      const text = await encodedRecordStore.get(prefix + id);
      const stored = readable(text === undefined ? await readReleased() : [decode(text)]);
      return inMemory.get(id) ?? stored.find((record) => record.id === id);
    },
    save: async (record) => {
      const stored = await encodedRecordStore.get(prefix + record.id);
      if (stored !== undefined && isUnreadableRecord(decode(stored))) inMemory.set(record.id, record);
      else await encodedRecordStore.put(prefix + record.id, recordText.encode(record));
      if (record.deletion) await eraseLegacyRecord(record.id);
    },
    all: async (isStrict) => {
      const problem = await databaseProblem();
      if (isStrict && problem !== undefined) throw problem;
      decoded = new Map((await encodedRecordStore.startingWith(prefix)).map((text) => [text, decode(text)]));
      const own = [...decoded.values()];
      const all = readable([...(await readReleased()), ...own, ...inMemory.values()], isStrict);
      return [...new Map(all.map((record) => [record.id, record])).values()];
    },
    groups: browserGroupStore(registry),
    notesOf: legacyStopRequestOf,
    outcomes: {
      load: async () => {
        const text = await encodedRecordStore.get(outcomesKey);
        try {
          return text === undefined ? undefined : decodeRecord(OUTCOME_LOG_FORMAT, text);
        } catch (error) {
          if (!isUnreadableRecord(error)) throw error;
          return undefined; // the chain's history still ranks the providers
        }
      },
      save: async (log) => {
        const { text } = encodeRecord(OUTCOME_LOG_FORMAT, log, await encodedRecordStore.get(outcomesKey));
        await encodedRecordStore.put(outcomesKey, text);
      },
    },
  };
}
