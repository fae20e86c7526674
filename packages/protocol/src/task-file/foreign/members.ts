/** What SkyPilot's job groups and dstack's node groups share: each of their parts becomes a role. */

import { hostnameInGroup, MAX_MESH_WORKERS, MAX_SEATS, ROLE_NAME_PATTERN } from "../../task/group.ts";
import { slugify } from "../name.ts";
import type { TaskFile } from "../task-file.ts";
import type { Translation, YamlFields } from "./translation.ts";

export interface Translated {
  readonly fields: YamlFields;
  readonly translated: NonNullable<TaskFile["translated"]>;
}

/** One task of a job group, or one node group. */
export interface Part {
  /** Its name in the other tool's file. */
  readonly name: string;
  readonly role: string;
  /** The host names of its nodes. */
  readonly hosts: readonly string[];
}

export interface TranslatedMember {
  readonly role: string;
  readonly fields: YamlFields;
  /** Dekuper's own settings for this member alone. */
  readonly ours?: YamlFields;
  readonly to: Translation;
}

/** Gives each part a valid role name, and its nodes their host names. `noun` is what the other tool calls a part. */
export function nameParts(
  written: readonly { readonly name: string; readonly nodes: unknown }[],
  noun: "task" | "group",
  to: Translation,
): Part[] {
  if (written.length === 0 || written.length > MAX_SEATS)
    to.refuse(`${written.length} ${noun}s`, `takes 1 to ${MAX_SEATS}`);
  const slugs = written.map(({ name }) => slugify(name));
  return written.map(({ name, nodes }, at) => {
    if (written.findIndex((other) => other.name === name) < at)
      to.refuse(name, `needs a different name for each ${noun}`);
    const count = Number(nodes ?? 1);
    if (!Number.isInteger(count) || count < 1 || count > MAX_MESH_WORKERS)
      to.refuse(name, `expects 1 to ${MAX_MESH_WORKERS} nodes`);
    const slug = slugs[at] ?? "";
    let role = slug;
    if (!ROLE_NAME_PATTERN.test(slug) || slugs.indexOf(slug) < at) {
      role = `${noun}-${at}`;
      while (slugs.includes(role)) role += "x";
    }
    // A single part becomes an ordinary task.
    const hostOf = (node: number) => (written.length === 1 ? `worker-${node}` : hostnameInGroup(role, node));
    return { name, role, hosts: Array.from({ length: count }, (_, node) => hostOf(node)) };
  });
}

export const withoutNulls = (fields: YamlFields): YamlFields =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value != null));

/** Builds one task of its members, the lead first. `ours` has Dekuper's own settings for all of them. */
export function joinMembers(
  name: unknown,
  members: readonly TranslatedMember[],
  ours: YamlFields,
): Translated {
  const [lead, second] = members as readonly [TranslatedMember, ...TranslatedMember[]];
  if (second === undefined)
    return { fields: { ...lead.fields, name, ...ours, ...lead.ours }, translated: lead.to.summary() };
  const roles = members.map(({ role, fields, ours: own }) => {
    const { duration: _, ...resources } = fields.resources as YamlFields;
    // A role's field would override the top level's.
    const kept = Object.entries(fields).filter(([field]) => field !== "name" && !(field in ours));
    return [role, withoutNulls({ ...Object.fromEntries(kept), resources, ...own })];
  });
  const { duration } = lead.fields.resources as YamlFields;
  const summaries = Object.fromEntries(members.map(({ role, to }) => [role, to.summary()]));
  const { tool, commandText } = lead.to.summary();
  const notes = [...new Set(members.flatMap(({ to }) => to.notes))];
  return {
    fields: { name, resources: { duration }, ...ours, roles: Object.fromEntries(roles) },
    translated: { tool, commandText, notes, roles: summaries },
  };
}
