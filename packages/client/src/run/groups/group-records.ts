import type { Hex } from "viem";
import type { Host } from "../host.ts";
import { groupsOfLooseMembers } from "../older-formats/loose-members.ts";
import { withPhase } from "../phase.ts";
import type { RunRecord } from "../record.ts";
import { loadSelectedRecords } from "../record-heads.ts";
import { entryOf, type GroupRecord, isOpenGroup, withoutTemplates } from "./record.ts";

/** Reads and changes the group records of one host. */
export class GroupRecords {
  readonly #host: Host;
  /** By group, the members that have been seen closed, with the ids of their inputs. */
  readonly #closed = new Map<string, Map<Hex, Hex | undefined>>();

  constructor(host: Host) {
    this.#host = host;
  }

  /** A group that has no stored record is rebuilt from its members, and is stored with its next change. */
  async load(id: string): Promise<GroupRecord | undefined> {
    const { store } = this.#host;
    const stored = await store.groups.load(id);
    if (stored !== undefined) return stored;
    const named = await loadSelectedRecords(store, false, (heads) => {
      const name = heads.find(({ trial }) => trial?.sweepId === id)?.trial?.sweep;
      return heads.filter(({ trial }) => name !== undefined && trial?.sweep === name);
    });
    const member = named.find(({ trial }) => trial?.sweepId === id);
    const { loose } = await this.#groupsOf(named);
    return member && loose.find((group) => entryOf(group, member.id));
  }

  /** Changes or creates a record under its lock. Nothing is written if `change` returns its argument. */
  async update(
    id: string,
    change: (group: GroupRecord | undefined) => GroupRecord | undefined,
  ): Promise<void> {
    const { locks, store } = this.#host;
    const release = await locks.take(`group record ${id}`);
    try {
      const stored = await this.load(id);
      const changed = change(stored);
      if (changed !== stored && changed !== undefined) await store.groups.save(changed);
    } finally {
      release();
    }
  }

  /** Changes what these untouched members share, with one write per group. It reaches all members that were admitted with them. */
  async updateUntouched(
    records: readonly RunRecord[],
    change: (record: RunRecord) => RunRecord,
  ): Promise<void> {
    for (const [id = "", own] of Map.groupBy(records, ({ trial }) => trial?.sweepId))
      await this.update(id, (group) => {
        if (group === undefined) return group;
        const used = new Set(own.map((record) => entryOf(group, record.id)?.template));
        const templates = group.templates.map((one, at) => (used.has(at) ? withPhase(change(one)) : one));
        return { ...group, templates };
      });
  }

  /** Returns the records for a listing, with what only their groups know of them. */
  async withMemberships(records: readonly RunRecord[]): Promise<RunRecord[]> {
    const { stored, loose } = await this.#groupsOf(records);
    const looseById = new Map(loose.flatMap((group) => group.members.map(({ id }) => [id, group] as const)));
    return records.map((record) => {
      const { id, trial, origin } = record;
      const group = trial && (stored.get(trial.sweepId) ?? looseById.get(id));
      const entry = group && entryOf(group, id);
      if (!trial || !group || !entry) return record;
      const { submittedAt, isDropped } = entry;
      return {
        ...record,
        origin: origin.again === undefined ? { ...origin, again: group.origin.again } : origin,
        trial: { ...trial, sweepId: group.id, submittedAt, isDropped },
      };
    });
  }

  /**
   * Deletes a group's templates and its copies of the inputs, if all its members are closed. Call it after closing one. It
   * stops at the first open member from the end, so it reads each record about once in all.
   */
  async releaseInputs({ trial }: Pick<RunRecord, "trial">): Promise<void> {
    const group = trial && (await this.load(trial.sweepId));
    if (group !== undefined) await this.#release(group);
  }

  /**
   * Like `releaseInputs`, for the groups whose last member was closed by a process that died just then. Those with an open
   * member among the `known` records are not read.
   */
  async releaseFinished(known: readonly (RunRecord | undefined)[] = []): Promise<void> {
    const going = new Set(known.map((record) => !record?.isClosed && record?.trial?.sweepId));
    for (const group of await this.#host.store.groups.open(false))
      if (!going.has(group.id)) await this.#release(group);
  }

  async #release(group: GroupRecord): Promise<void> {
    const { store, files } = this.#host;
    const closed = this.#closed.get(group.id) ?? new Map<Hex, Hex | undefined>();
    this.#closed.set(group.id, closed);
    for (let at = group.members.length - 1; at >= 0; at--) {
      const { id } = group.members[at] as GroupRecord["members"][number];
      if (closed.has(id)) continue;
      const record = await store.load(id);
      if (record !== undefined && !record.isClosed) return;
      closed.set(id, record?.task?.inputs);
    }
    this.#closed.delete(group.id);
    // A lost run may have been reopened since it was seen closed.
    const open = await loadSelectedRecords(store, false, (heads) =>
      heads.filter(({ id, isAtRest }) => !isAtRest && closed.has(id)),
    );
    if (open.some(({ isClosed }) => !isClosed)) return;
    for (const inputs of new Set(closed.values())) if (inputs !== undefined) await files.dropInputs(inputs);
    if (isOpenGroup(group))
      await this.update(group.id, (now) =>
        now?.members.length === group.members.length ? withoutTemplates(now) : now,
      );
  }

  async #groupsOf(records: readonly RunRecord[]) {
    const stored = new Map<string, GroupRecord>();
    for (const id of new Set(records.flatMap(({ trial }) => trial?.sweepId ?? []))) {
      const group = await this.#host.store.groups.load(id);
      if (group !== undefined) stored.set(id, group);
    }
    const loose = groupsOfLooseMembers(records.filter(({ trial }) => trial && !stored.has(trial.sweepId)));
    return { stored, loose };
  }
}
