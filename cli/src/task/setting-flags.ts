/** The flags that override fields of a task file, such as `--gpu` and `--image`. */

import { homedir } from "node:os";
import { basename, dirname, relative, resolve, sep } from "node:path";
import {
  DekuperError,
  isRemote,
  mapRoles,
  parseGpu,
  shellQuote,
  slugify,
  type TaskFile,
  taskFileSchema,
} from "@dekuper/protocol";

const RESOURCE_FLAGS = ["gpu", "cpu", "memory", "storage"] as const;
const TASK_FIELD_FLAGS = ["name", "workers", "budget", "image", "after", "idle", "hang"] as const;

export interface SettingFlags
  extends Readonly<
    Partial<Record<(typeof RESOURCE_FLAGS | typeof TASK_FIELD_FLAGS)[number], string | undefined>>
  > {
  readonly perGpu?: string | undefined;
  readonly retries?: string | undefined;
  /** Hosts to add to the task's egress allowlist, `network`. */
  readonly allowHost?: readonly string[] | undefined;
  /** Paths to add to the task's `inputs`, relative to the working directory. */
  readonly input?: readonly string[] | undefined;
  /** Patterns to add to the task's `output.exclude`. */
  readonly excludeOutput?: readonly string[] | undefined;
}

export function settingFlagsToArgs(flags: SettingFlags): string[] {
  return [
    ...[...RESOURCE_FLAGS, ...TASK_FIELD_FLAGS].flatMap((name) => {
      const value = flags[name];
      return value === undefined ? [] : [`--${name}`, shellQuote(value)];
    }),
    ...(flags.perGpu === undefined ? [] : ["--per-gpu", shellQuote(flags.perGpu)]),
    ...(flags.retries === undefined ? [] : ["--retries", shellQuote(flags.retries)]),
    ...(flags.allowHost ?? []).flatMap((host) => ["--allow-host", shellQuote(host)]),
    ...(flags.input ?? []).flatMap((path) => ["--input", shellQuote(path)]),
    ...(flags.excludeOutput ?? []).flatMap((pattern) => ["--exclude-output", shellQuote(pattern)]),
  ];
}

/** Applies the flags to a task whose file is at `path`. Throws `USAGE` with the flag's name if a value is invalid. */
export function applySettingFlags(file: TaskFile, typed: SettingFlags, path: string): TaskFile {
  const flags = { ...typed, name: typed.name && (slugify(typed.name) || typed.name) };
  const { shape } = taskFileSchema;
  const given = <Name extends keyof SettingFlags>(
    names: readonly Name[],
    schemas: Record<Name, Schema<unknown>>,
  ) =>
    Object.fromEntries(
      names.flatMap((name) =>
        flags[name] === undefined ? [] : [[name, parseFlagWithSchema(name, flags[name], schemas[name])]],
      ),
    );
  const { cuda, capability, interconnect, ...withoutGpus } = file.resources;
  const isWithout = flags.gpu !== undefined && parseGpu(flags.gpu).count === 0;
  const hosts = flags.allowHost?.flatMap(
    (host) => parseFlagWithSchema("allow-host", host, shape.network) ?? [],
  );
  const inputs = flags.input?.flatMap(
    (one) => parseFlagWithSchema("input", [parseInputFlag(one, file, path)], shape.inputs, one) ?? [],
  );
  const excluded = flags.excludeOutput?.flatMap((typed) => {
    // The shell expands `~` to the user's own home folder, which the pod does not have.
    const pattern = `${typed}/`.startsWith(`${homedir()}/`) ? `~${typed.slice(homedir().length)}` : typed;
    return parseFlagWithSchema("exclude-output", [pattern], shape.output.unwrap().shape.exclude, typed) ?? [];
  });
  const changed: TaskFile = {
    ...file,
    ...given(TASK_FIELD_FLAGS, shape),
    ...(flags.perGpu !== undefined && {
      perGpu: parseFlagWithSchema("per-gpu", Number(flags.perGpu), shape.perGpu, flags.perGpu),
    }),
    ...(flags.retries !== undefined && {
      retries: parseFlagWithSchema("retries", Number(flags.retries), shape.retries, flags.retries),
    }),
    resources: {
      ...(isWithout ? withoutGpus : file.resources),
      ...given(RESOURCE_FLAGS, shape.resources.shape),
    },
    ...(hosts?.length && { network: [...new Set([...(file.network ?? []), ...hosts])] }),
    ...(inputs?.length && { inputs: [...(file.inputs ?? []), ...inputs] }),
    ...(excluded?.length && {
      output: { ...file.output, exclude: [...(file.output?.exclude ?? []), ...excluded] },
    }),
  };
  // A role's own list replaces the top level's, so it needs the additions too.
  return mapRoles(changed, (role) => ({
    ...role,
    ...(hosts && role.network && { network: [...new Set([...role.network, ...hosts])] }),
    ...(inputs && role.inputs && { inputs: [...role.inputs, ...inputs] }),
    ...(excluded &&
      role.output?.exclude && { output: { ...role.output, exclude: [...role.output.exclude, ...excluded] } }),
  }));
}

interface Schema<Value> {
  safeParse(value: unknown): { data?: Value; error?: { issues: readonly { message: string }[] } };
}

function parseFlagWithSchema<Value>(
  flag: string,
  value: unknown,
  schema: Schema<Value>,
  typed = value,
): Value | undefined {
  const { data, error } = schema.safeParse(value);
  if (error === undefined) return data;
  const expected = error.issues[0]?.message.replace(/^expected /, "");
  throw new DekuperError("USAGE", `--${flag}: got ${JSON.stringify(typed)}, expected ${expected}.`);
}

/** Converts `--input` to a task input. A path inside the project keeps its relative location; any other uses its base name. */
function parseInputFlag(
  typed: string,
  { inputs = [] }: TaskFile,
  path: string,
): { from: string; to?: string } {
  if (isRemote(typed) || typed === "") return { from: typed };
  const named = resolve(typed.replace(/^~(?=$|\/)/, homedir()));
  const root = resolve(dirname(path), inputs.find(({ to }) => to === "")?.from ?? ".");
  const own = relative(root, named).split(sep);
  const from = relative(dirname(resolve(path)), named) || ".";
  if (/[*?[{]/.test(basename(named))) return { from, to: own[0] === ".." ? "" : own.slice(0, -1).join("/") };
  return { from, to: own[0] === ".." ? basename(named) : own.join("/") };
}
