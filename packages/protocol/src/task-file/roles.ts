/**
 * The rules of `roles`: what a role inherits from the top level, which seats it has, and what cannot go with roles. They are
 * not part of the schema, because flags and programs change a task after it has been parsed.
 */

import { parseWorkers } from "../base/units.ts";
import { parseGpu } from "../task/gpu.ts";
import { MAX_MESH_WORKERS, MAX_SEATS, ROLE_NAME_PATTERN, type Seat, workersOfSeats } from "../task/group.ts";
import { templates } from "../task/templates.ts";
import { parseReplicas } from "./replicas.ts";
import type { TaskFile } from "./task-file.ts";

export type Role = NonNullable<TaskFile["roles"]>[string];

export interface RoleSeat extends Seat {
  /** True if the group cannot start without it. */
  readonly isRequired: boolean;
}

export interface RoleProblem {
  readonly path: readonly string[];
  /** Undefined if the value itself is at fault. */
  readonly got?: string;
  readonly expected: string;
}

export const EXPECTED_ROLE_NAME =
  "a name such as trainer: lower-case letters, digits and -, beginning with a letter, at most 24";

/** The fields that no part of a task with roles may have, each with what is expected in its place. */
const NOT_WITH_ROLES = {
  providers: "none in a task with roles: each replica runs at one provider, so use `replicas` for more",
  keep: "none in a task with roles",
  perGpu: "none in a task with roles",
  after: "none in a task with roles: name that run's files under `inputs`, as run://NAME/PATH",
} as const;

/** The fields that a role may not have. */
export const NOT_IN_A_ROLE: Readonly<Record<string, string>> = {
  ...NOT_WITH_ROLES,
  name: "none in a role, whose key is its name",
  budget: "it at the top level: all roles share one budget",
  notify: "it at the top level: it reports the end of the whole run",
  roles: "none in a role",
};

/** Returns the complete task of one role. Only the lead inherits `notify` and the copy of the result. */
export function fileOfRole({ roles = {}, budget: _, ...file }: TaskFile, name: string): TaskFile {
  const [lead] = Object.values(roles);
  const { replicas: __, resources, env, output, ...own } = roles[name] ?? {};
  const isLead = name === Object.keys(roles)[0];
  const { notify, image, output: usualOutput, env: usualEnv, ...inherited } = file;
  const { cuda, capability, interconnect, ...withoutGpus } = file.resources;
  const { to, folder, publicLog, ...uncopied } = usualOutput ?? {};
  const hasNoGpus = resources?.gpu !== undefined && parseGpu(resources.gpu).count === 0;
  const variables = usualEnv && env ? mergeVariables(usualEnv, env) : (env ?? usualEnv);
  return {
    ...inherited,
    ...(file.translated?.roles?.[name] && { translated: file.translated.roles[name] }),
    ...(isLead && notify !== undefined && { notify }),
    ...(image !== undefined && !hasOwnImage(own) && { image }),
    ...(withoutUndefined(own) as Partial<TaskFile>),
    resources: {
      ...(hasNoGpus ? withoutGpus : file.resources),
      ...withoutUndefined(resources ?? {}),
      duration: resources?.duration ?? lead?.resources?.duration ?? file.resources.duration,
    },
    ...(variables && { env: variables }),
    ...((usualOutput ?? output) && {
      output: { ...(isLead ? usualOutput : uncopied), ...withoutUndefined(output ?? {}) },
    }),
  };
}

/** A template that brings an image takes the place of the top level's image. */
export const hasOwnImage = ({ image, template }: Pick<Role, "image" | "template">): boolean =>
  (image ?? templates[template ?? "container"].image) !== undefined;

const withoutUndefined = <Fields extends object>(fields: Fields): Fields =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Fields;

type Variables = NonNullable<TaskFile["env"]>;

function mergeVariables(usual: Variables, own: Variables): Variables {
  const entriesOf = (env: Variables) =>
    Array.isArray(env)
      ? env.map((item) => {
          const [name = "", ...value] = item.split("=");
          return [name, value.length > 0 ? value.join("=") : null] as const;
        })
      : Object.entries(env);
  const merged = new Map([...entriesOf(usual), ...entriesOf(own)]);
  // Only a list demands that the user's shell sets a name without a value.
  const isStrict = [usual, own].some((env) => Array.isArray(env) && env.some((item) => !item.includes("=")));
  return isStrict
    ? [...merged].map(([name, value]) => (value === null ? name : `${name}=${value}`))
    : Object.fromEntries(merged);
}

/** Returns a seat for each replica that a task may have, the lead's first. */
export function seatsOf({ roles = {}, workers: usual = 1 }: TaskFile): RoleSeat[] {
  return Object.entries(roles).flatMap(([role, { replicas, workers = usual }]) => {
    const { fewest, most } = parseReplicas(replicas ?? 1);
    return Array.from({ length: most }, (_, replica) => ({
      name: replicas === undefined ? role : `${role}-${replica}`,
      role,
      workers: parseWorkers(workers).most,
      isRequired: replica < fewest,
    }));
  });
}

/** Returns what is wrong with the roles of a task whose single values are valid. */
export function roleProblemsOf(file: TaskFile): RoleProblem[] {
  if (file.roles === undefined) return [];
  const roles = Object.entries(file.roles);
  const [lead] = roles;
  if (lead === undefined || roles.length < 2 || roles.length > MAX_SEATS)
    return [
      {
        path: ["roles"],
        got: `${roles.length} ${roles.length === 1 ? "role" : "roles"}`,
        expected:
          roles.length < 2
            ? "at least two; write a single role's fields at the top level"
            : `at most ${MAX_SEATS}`,
      },
    ];
  const problems = [
    ...fieldProblemsOf(file, NOT_WITH_ROLES, []),
    ...roles.flatMap(([name, role]) => [
      ...(ROLE_NAME_PATTERN.test(name)
        ? []
        : [{ path: ["roles", name], got: "this name", expected: EXPECTED_ROLE_NAME }]),
      ...fieldProblemsOf(role, NOT_IN_A_ROLE, ["roles", name]),
    ]),
  ];
  const { fewest, most } = parseReplicas(lead[1].replicas ?? 1);
  if (fewest !== 1 || most !== 1)
    problems.push({
      path: ["roles", lead[0], "replicas"],
      expected: "one replica, because the first role leads; `workers` gives it several machines",
    });
  return problems.length > 0 ? problems : seatProblemsOf(seatsOf(file));
}

function fieldProblemsOf(
  fields: Pick<Role, "workers">,
  refused: Readonly<Record<string, string>>,
  parent: readonly string[],
): RoleProblem[] {
  const problems = Object.entries(refused)
    .filter(([name]) => Reflect.get(fields, name) !== undefined)
    .map(([name, expected]): RoleProblem => ({ path: [...parent, name], expected }));
  const { fewest, most } = parseWorkers(fields.workers ?? 1);
  if (fewest < most)
    problems.push({
      path: [...parent, "workers"],
      expected: "one number in a task with roles, where only `replicas` takes a range",
    });
  return problems;
}

function seatProblemsOf(seats: readonly Seat[]): RoleProblem[] {
  if (seats.length > MAX_SEATS)
    return [{ path: ["roles"], got: `${seats.length} replicas in all`, expected: `at most ${MAX_SEATS}` }];
  const workers = workersOfSeats(seats);
  if (workers > MAX_MESH_WORKERS)
    return [
      {
        path: ["roles"],
        got: `${workers} workers in all`,
        expected: `at most ${MAX_MESH_WORKERS}, which is all that their private network can address`,
      },
    ];
  const owners = new Map([["localhost", "each worker itself"]]);
  return seats.flatMap(({ name, role }): RoleProblem[] => {
    const owner = owners.get(name);
    owners.set(name, `the role ${role}`);
    if (owner === undefined) return [];
    return [
      {
        path: ["roles", role],
        got: `the host name ${name}`,
        expected: `another name, since ${owner} has it`,
      },
    ];
  });
}

/** Returns a task with each role's overrides changed. */
export const mapRoles = (file: TaskFile, change: (role: Role, name: string) => Role): TaskFile =>
  file.roles === undefined
    ? file
    : {
        ...file,
        roles: Object.fromEntries(
          Object.entries(file.roles).map(([name, role]) => [name, change(role, name)]),
        ),
      };

/** Returns a task with this time limit for all its roles. */
export const withDuration = (file: TaskFile, duration: string): TaskFile =>
  mapRoles({ ...file, resources: { ...file.resources, duration } }, (role) => {
    const { duration: own, ...resources } = role.resources ?? {};
    return own === undefined ? role : { ...role, resources };
  });
