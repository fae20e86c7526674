/**
 * Defines the group record: the one stored object for a sweep, a job array, a list of commands or a task with roles.
 *
 * One write admits all members, so an interrupted launch loses none. A member is an ordinary run, but gets a record of its
 * own only with its first change. Until then it is a small patch of a template, which holds what the members share. The
 * group record changes with a submission, and never with a member's progress. See docs/internals/supervisor.md.
 */

import type { Hex } from "viem";
import { type MergePatch, patchBetween, withPatch } from "../../base/merge-patch.ts";
import type { AnsweredExposure } from "../../model/exposure.ts";
import type { GroupSubmission } from "../../model/group-submission.ts";
import { decodeRecord, encodeRecord, type RecordFormat } from "../../model/record-format.ts";
import type { Amount, Origin, RunRecord, Trial } from "../record.ts";

/** A job array is a sweep. */
export type GroupKind = "sweep" | "list" | "roles";

/** One attempt at a member's work. A trial that is launched again has several. */
export interface MemberEntry {
  /** The id of the run's record. */
  readonly id: Hex;
  /** When a later submission last kept or followed the run, in Unix milliseconds. */
  readonly submittedAt?: number | undefined;
  /** True if the group's last submission did not have its values. */
  readonly isDropped?: boolean | undefined;
  /** Selects the flag that stops the run: see `stop-flags.ts`. Default: 0. */
  readonly stops?: number | undefined;
  /** The run's first record is this template with `patch`. Both are deleted once all members are closed. */
  readonly template?: number | undefined;
  readonly patch?: MergePatch | undefined;
}

export interface GroupRecord {
  /** The members' `trial.sweepId`. For a task with roles, it is the id of the lead's record. */
  readonly id: string;
  readonly kind: GroupKind;
  readonly name: string;
  readonly origin: Origin;
  /** The time of the last submission, in Unix milliseconds. */
  readonly submittedAt: number;
  /** What the members' notes tell other machines about that submission. */
  readonly submission?: GroupSubmission | undefined;
  /** How many members may run at once. */
  readonly maxParallel?: number | undefined;
  /** The sum of the members' budgets at their admission. Missing if one has none. */
  readonly budget?: Amount | undefined;
  /** For a task with roles, the Unix time at which the lead reaches its time limit. All members may work until then. */
  readonly deadline?: number | undefined;
  /** What the user has answered about providers and secrets since the admission. It holds for all members. */
  readonly exposures?: readonly AnsweredExposure[] | undefined;
  /** In the order of their admission, so a lead comes first. */
  readonly members: readonly MemberEntry[];
  /** Records of runs without an order, whose secrets are concealed. */
  readonly templates: readonly RunRecord[];
}

export const GROUP_RECORD_FORMAT: RecordFormat<GroupRecord> = {
  name: "group record",
  version: 1,
  fields: {
    id: "string",
    kind: "string",
    name: "string",
    origin: "object",
    submittedAt: "number",
    submission: "object?",
    maxParallel: "number?",
    budget: "string?",
    deadline: "number?",
    exposures: "array?",
    members: "array",
    templates: "array",
  },
};

/** Converts a group record to and from text, for stores that have no files. */
export const groupText = {
  encode: (group: GroupRecord, stored?: string): string =>
    encodeRecord(GROUP_RECORD_FORMAT, group, stored).text,
  decode: (text: string): GroupRecord => decodeRecord(GROUP_RECORD_FORMAT, text),
};

export const kindOf = ({ replica, kind }: Pick<Trial, "replica" | "kind">): GroupKind =>
  replica ? "roles" : (kind ?? "sweep");

/** Tells whether some members may have no record of their own. */
export const isOpenGroup = ({ templates }: GroupRecord): boolean => templates.length > 0;

/** Adds new runs. Those with the same setup, which is most of a task's text, share a template. */
export function withNewMembers(group: GroupRecord, records: readonly RunRecord[]): GroupRecord {
  const templates = [...group.templates];
  const stops = group.submission?.stops;
  const places = new Map<string | undefined, number>();
  const added = records.map((record): MemberEntry => {
    const setup = record.task?.spec.setup;
    const template = places.get(setup) ?? templates.push(record) - 1;
    places.set(setup, template);
    const { id: _, ...patch } = patchBetween(templates[template] as RunRecord, record);
    return { id: record.id, template, patch, ...(stops && { stops }) };
  });
  return { ...group, templates, members: [...group.members, ...added] };
}

export const withoutTemplates = (group: GroupRecord): GroupRecord => ({
  ...group,
  templates: [],
  members: group.members.map(({ template: _, patch: __, ...entry }) => entry),
});

const entries = new WeakMap<GroupRecord, ReadonlyMap<Hex, MemberEntry>>();
const firstRecords = new WeakMap<MemberEntry, { readonly group: GroupRecord; readonly record: RunRecord }>();

export function entryOf(group: GroupRecord, id: Hex): MemberEntry | undefined {
  const byId = entries.get(group) ?? new Map(group.members.map((entry) => [entry.id, entry]));
  entries.set(group, byId);
  return byId.get(id);
}

/** Returns a member's record as it was admitted, or undefined if the group has dropped its templates. */
export function firstRecordOf(group: GroupRecord, entry: MemberEntry): RunRecord | undefined {
  const known = firstRecords.get(entry);
  if (known?.group === group) return known.record;
  const template = entry.template === undefined ? undefined : group.templates[entry.template];
  if (template === undefined) return undefined;
  const { trial, ...patched } = withPatch(template, entry.patch ?? {});
  const own = trial && { ...trial, sweepId: group.id, maxParallel: group.maxParallel };
  const record = { ...patched, id: entry.id, trial: own };
  firstRecords.set(entry, { group, record });
  return record;
}
