/** Carries the flags, which change a task's top level, to the roles that have fields of their own. */

import { DekuperError, fileOfRole, hasOwnImage, mapRoles, type Role, type TaskFile } from "@dekuper/protocol";

/** The flags that replace a field, each with the test for a role that keeps its own. */
const REPLACING_FLAGS = {
  gpu: ({ resources }) => resources?.gpu !== undefined,
  cpu: ({ resources }) => resources?.cpu !== undefined,
  memory: ({ resources }) => resources?.memory !== undefined,
  storage: ({ resources }) => resources?.storage !== undefined,
  workers: ({ workers }) => workers !== undefined,
  image: hasOwnImage,
  signal: ({ signal }) => signal !== undefined,
  idle: ({ idle }) => idle !== undefined,
  hang: ({ hang }) => hang !== undefined,
  retries: ({ retries }) => retries !== undefined,
} satisfies Record<string, (role: Role) => boolean>;

type ReplacingFlag = keyof typeof REPLACING_FLAGS;

/** Warns of each flag that some roles override. Throws `USAGE` if all do. */
export function withOverriddenFlagWarnings(
  file: TaskFile,
  flags: Readonly<Partial<Record<ReplacingFlag, string | undefined>>>,
): TaskFile {
  const roles = Object.entries(file.roles ?? {});
  const list = new Intl.ListFormat("en");
  const warnings = (Object.keys(REPLACING_FLAGS) as ReplacingFlag[]).flatMap((flag) => {
    const own = roles.flatMap(([name, role]) => (REPLACING_FLAGS[flag](role) ? name : []));
    if (flags[flag] === undefined || own.length === 0) return [];
    if (own.length === roles.length)
      throw new DekuperError("USAGE", `--${flag} would have no effect, because each role sets its own.`, {
        hint: "Change the role in the task file.",
      });
    const others = roles.flatMap(([name]) => (own.includes(name) ? [] : name));
    const message = `--${flag} applies only to ${list.format(others)}. The task file sets another for ${list.format(own)}.`;
    return { kind: "flag-overridden", message };
  });
  return warnings.length === 0
    ? file
    : { ...file, flagWarnings: [...(file.flagWarnings ?? []), ...warnings] };
}

/** Applies a change to a task, or to the complete task of each of its roles, which keep the fields that it has replaced. */
export async function changeEachRole(
  file: TaskFile,
  change: (task: TaskFile, role?: Role) => TaskFile | Promise<TaskFile>,
): Promise<TaskFile> {
  if (file.roles === undefined) return change(file);
  const changes = new Map<string, Role>();
  const warnings = new Map<string, NonNullable<TaskFile["flagWarnings"]>[number]>();
  for (const [name, role] of Object.entries(file.roles)) {
    const before = fileOfRole(file, name);
    const { flagWarnings = [], ...after } = await change(before, role);
    const changed = Object.entries(after).filter(([field, value]) => value !== Reflect.get(before, field));
    changes.set(name, Object.fromEntries(changed));
    for (const warning of flagWarnings) warnings.set(warning.message, warning);
  }
  return {
    ...mapRoles(file, (role, name) => ({ ...role, ...changes.get(name) })),
    ...(warnings.size > 0 && { flagWarnings: [...warnings.values()] }),
  };
}
