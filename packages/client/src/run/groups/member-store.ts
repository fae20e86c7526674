import type { Hex } from "viem";
import type { RecordStore } from "../host.ts";
import type { RecordHead, RunRecord } from "../record.ts";
import { headOf } from "../record-heads.ts";
import { entryOf, firstRecordOf, type GroupRecord } from "./record.ts";

const wrapped = new WeakMap<RecordStore, RecordStore>();
const heads = new WeakMap<RunRecord, RecordHead>();

function cachedHeadOf(record: RunRecord): RecordHead {
  const head = heads.get(record) ?? headOf(record);
  heads.set(record, head);
  return head;
}

/** Returns the members of these groups that are not among the `stored` records. */
export function untouchedMembers(
  groups: readonly GroupRecord[],
  stored: readonly { readonly id: Hex }[],
): RunRecord[] {
  if (groups.length === 0) return [];
  const ids = new Set(stored.map(({ id }) => id));
  return groups.flatMap((group) =>
    group.members.flatMap((entry) => (ids.has(entry.id) ? [] : (firstRecordOf(group, entry) ?? []))),
  );
}

/**
 * Returns a store that also has the members of groups that have no record of their own yet.
 *
 * A group drops its templates only after every member has its own record. So the groups are read before the records, and
 * no member is missed in between.
 */
export function withUntouchedMembers(store: RecordStore): RecordStore {
  const known = wrapped.get(store);
  if (known !== undefined) return known;
  const { heads: readHeads } = store;
  const whole: RecordStore = {
    ...store,
    save: (record) => store.save(record),
    load: async (id) => {
      const own = await store.load(id);
      if (own !== undefined) return own;
      for (const group of await store.groups.open(false)) {
        const entry = entryOf(group, id);
        const first = entry && firstRecordOf(group, entry);
        if (first !== undefined) return first;
      }
      return store.load(id);
    },
    all: async (isStrict) => {
      const groups = await store.groups.open(isStrict);
      const own = await store.all(isStrict);
      return [...own, ...untouchedMembers(groups, own)];
    },
    ...(readHeads && {
      heads: async (isStrict) => {
        const groups = await store.groups.open(isStrict);
        const own = await readHeads(isStrict);
        return [...own, ...untouchedMembers(groups, own).map(cachedHeadOf)];
      },
    }),
  };
  wrapped.set(store, whole).set(whole, whole);
  return whole;
}
