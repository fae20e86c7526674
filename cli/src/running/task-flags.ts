import { readTaskFile } from "@dekuper/client/node";
import { DekuperError, isVariableName, parseSeconds, type TaskFile } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { quoted } from "../invocation.ts";

/** Holds the flags as JSON, for a background process or from the Python package. In its arguments, every user of the machine could read the variables. */
export const TASK_FLAGS = "DEKUPER_TASK_FLAGS";

/** Flags that change a task for one run. They are not saved. */
export interface TaskFlags {
  /** Each is `NAME=VALUE`, or a `NAME` of the user's own environment. */
  readonly env?: readonly string[] | undefined;
  readonly duration?: string | undefined;
}

type Context = Pick<CommandContext, "options" | "env">;

export function taskFlagsOf({ options, env: own }: Context): TaskFlags {
  const { env, duration }: TaskFlags = { ...JSON.parse(own[TASK_FLAGS] ?? "{}"), ...options };
  return { env, duration };
}

export function taskFlagWords({ env = [], duration }: TaskFlags): string[] {
  return [
    ...env.flatMap((flag) => ["--env", quoted(flag)]),
    ...(duration === undefined ? [] : ["--duration", quoted(duration)]),
  ];
}

/** Returns a task file as the flags change it. `known`: the file, if it has been read. Without flags, returns `known`. */
export async function withTaskFlags(
  context: Context,
  path: string,
  known?: TaskFile,
): Promise<TaskFile | undefined> {
  const { env = [], duration } = taskFlagsOf(context);
  if (env.length === 0 && duration === undefined) return known;
  if (duration !== undefined) parseSeconds(duration); // the error must not name a line of the file
  const file = withEnvFlags(known ?? (await readTaskFile(path, { duration })), env, context.env);
  return duration === undefined ? file : { ...file, resources: { ...file.resources, duration } };
}

/** Adds `--env` flags to a task's variables. Throws `USAGE` or `ENV_MISSING`. */
export function withEnvFlags(file: TaskFile, flags: readonly string[], own: CommandContext["env"]): TaskFile {
  const entries = flags.map((flag) => {
    const [name = "", ...value] = flag.split("=");
    if (!isVariableName(name))
      throw new DekuperError("USAGE", "--env: expected NAME=VALUE, or the NAME of one of your variables.");
    if (value.length > 0) return [name, value.join("=")] as const;
    if (own[name] !== undefined) return [name, null] as const;
    throw new DekuperError("ENV_MISSING", `--env ${name}: it is not set in your environment.`, {
      details: { field: `env.${name}` },
    });
  });
  const isKept = (item: string) => !entries.some(([name]) => item.split("=")[0] === name);
  const env = Array.isArray(file.env)
    ? [...file.env.filter(isKept), ...flags]
    : { ...file.env, ...Object.fromEntries(entries) };
  return { ...file, env };
}
