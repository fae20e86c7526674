import { readTaskFile } from "@dekuper/client/node";
import type { TypedAccess } from "@dekuper/client/node/internal/access";
import { withRebuild } from "@dekuper/project/command";
import type { SetupAdditions } from "@dekuper/project/packages";
import type { JobArray } from "@dekuper/project/slurm";
import {
  DekuperError,
  formatSeconds,
  hasOwnImage,
  isVariableName,
  MAX_KEEP_SECONDS,
  mapRoles,
  parseSeconds,
  parseStopSignal,
  shellQuote,
  type TaskFile,
  withDuration,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import { parseFlagValue } from "../base/arguments.ts";
import type { CommandContext } from "../context/context.ts";
import { applyPackageFlags, packageFlagsToArgs } from "./package-flags.ts";
import type { ResolvedNodes } from "./provider-flags.ts";
import { changeEachRole, withOverriddenFlagWarnings } from "./role-flags.ts";
import { applySettingFlags, type SettingFlags, settingFlagsToArgs } from "./setting-flags.ts";
import type { TypedArguments } from "./typed-arguments.ts";

/**
 * The environment variable in which the Python package passes task flags as JSON. As command-line arguments, the values of
 * `--env` would be visible to every user of the machine.
 */
export const TASK_FLAGS_ENV_VAR = "DEKUPER_TASK_FLAGS";

const PACKAGE_INDEX_VARIABLE = /^(PIP_(EXTRA_)?INDEX_URL|UV_(DEFAULT_)?INDEX)(=|$)/;

/** Flags that change a task for one run. They are not saved. */
export interface TaskFlags extends SettingFlags, SetupAdditions {
  /** The `--env` flags: each is `NAME=VALUE`, or a bare `NAME` whose value comes from the user's environment. */
  readonly env?: readonly string[] | undefined;
  readonly duration?: string | undefined;
  readonly keep?: string | undefined;
  readonly signal?: string | undefined;
  readonly rebuild?: boolean | undefined;
  readonly askNetwork?: boolean | undefined;
  readonly slurm?: boolean | undefined;
}

/** The task that the command-line arguments resolve to. */
export interface ResolvedTask {
  /** The path of the task file, which may not exist if the task was inferred. */
  readonly path: string;
  /** New text for the task file, or undefined if it need not change. */
  readonly text?: string;
  readonly isNew?: boolean;
  /** The task to use instead of reading the file at `path`. */
  readonly file?: TaskFile;
  /** The arguments that follow a task file, which `file` does not have yet. */
  readonly arguments?: TypedArguments | undefined;
  /** Set only if the whole task was inferred from the project in the folder `root`, without a file that the user wrote or edited. */
  readonly inference?: { readonly root: string };
  /** The id of a run whose result is among the task's local files. */
  readonly derivedFrom?: Hex | undefined;
  /** The job array of a Slurm script. */
  readonly array?: JobArray | undefined;
  /** The lines of `--commands`. */
  readonly commands?: readonly string[] | undefined;
  /** The nodes that the flags name, if they have been looked up already. */
  readonly nodes?: ResolvedNodes;
  /** The command line for the run's record. */
  readonly recorded?: string;
  /** What the user has granted with the arguments. The flags add to it. */
  readonly typed?: TypedAccess;
  /** The command that approves the rest of the task's access. */
  readonly approveWith?: string;
  /** Approves the typed access that `text` contains. */
  readonly approveSaved?: () => Promise<void>;
}

type FlagSources = Pick<CommandContext, "options" | "env">;

export function taskFlagsOf({ options, env: own }: FlagSources): TaskFlags {
  const { keep, ...flags }: TaskFlags = { ...JSON.parse(own[TASK_FLAGS_ENV_VAR] ?? "{}"), ...options };
  // Ignore a boolean `keep`, which comes from the unrelated flag `dekuper demo --keep`.
  return { ...flags, keep: typeof keep === "string" ? keep : undefined };
}

export function taskFlagsToArgs({ env = [], duration, keep, signal, ...settings }: TaskFlags): string[] {
  return [
    ...settingFlagsToArgs(settings),
    ...packageFlagsToArgs(settings),
    ...env.flatMap((flag) => ["--env", shellQuote(flag)]),
    ...(duration === undefined ? [] : ["--duration", shellQuote(duration)]),
    ...(keep === undefined ? [] : ["--keep", shellQuote(keep)]),
    ...(signal === undefined ? [] : ["--signal", shellQuote(signal)]),
    ...(settings.slurm ? ["--slurm"] : []),
  ];
}

/** Applies the flags to the task `known`, or else to the task file at `path`. Returns `known` if no flag is set. */
export async function withTaskFlags(
  context: FlagSources,
  path: string,
  known?: TaskFile,
): Promise<TaskFile | undefined> {
  const flags = taskFlagsOf(context);
  const { env = [], duration, keep, signal } = flags;
  if (taskFlagsToArgs(flags).length === 0 && !flags.rebuild) return known;
  if (keep !== undefined && keep !== "0" && !isValidKeepDuration(keep))
    throw new DekuperError(
      "USAGE",
      `--keep: got ${keep}, expected a time such as 15m, at most ${formatSeconds(MAX_KEEP_SECONDS)}, or 0.`,
    );
  if (duration !== undefined) parseFlagValue("--duration", () => parseSeconds(duration));
  if (signal !== undefined) parseFlagValue("--signal", () => parseStopSignal(signal));
  const values = env.map((flag) => /^([^=]*)=(.*)$/s.exec(flag)?.slice(1) ?? [flag, context.env[flag] ?? ""]);
  const written = known ?? (await readTaskFile(path, { duration, env: Object.fromEntries(values) }));
  const read = await changeEachRole(withOverriddenFlagWarnings(written, flags), (task, role) =>
    applyPackageFlags(task, role && hasOwnImage(role) ? { ...flags, image: undefined } : flags, path),
  );
  const file = {
    ...applySettingFlags(env.length > 0 ? withEnvFlags(read, env, context.env) : read, flags, path),
    // A custom package index may redirect to hosts that are not known in advance, so allow all hosts.
    ...(read.inferred &&
      read.setup &&
      env.some((flag) => PACKAGE_INDEX_VARIABLE.test(flag)) && { network: ["*"] }),
    ...(signal !== undefined && { signal }),
    ...(keep !== undefined && { keep: keep === "0" ? undefined : keep }),
  };
  const built = flags.rebuild ? await withRebuiltRoles(file) : file;
  return duration === undefined ? built : withDuration(built, duration);
}

/** `withRebuild` refuses a task without a setup, which is right only if no role has one. */
function withRebuiltRoles(file: TaskFile): Promise<TaskFile> {
  const hasSetup = Object.values(file.roles ?? {}).some(({ setup }) => setup !== undefined);
  return changeEachRole(file, (task) => (hasSetup && task.setup === undefined ? task : withRebuild(task)));
}

function isValidKeepDuration(text: string): boolean {
  try {
    return parseSeconds(text) <= MAX_KEEP_SECONDS;
  } catch {
    return false;
  }
}

/** Adds `--env` flags to a task's variables. Throws `USAGE` or `ENV_MISSING`. */
export function withEnvFlags(file: TaskFile, flags: readonly string[], own: CommandContext["env"]): TaskFile {
  const entries = flags.map((flag) => {
    const [name = "", ...value] = flag.split("=");
    if (!isVariableName(name))
      throw new DekuperError("USAGE", "--env: expected NAME=VALUE, or the NAME of one of your variables.");
    return [name, value.length > 0 ? value.join("=") : null] as const;
  });
  const unset = entries.flatMap(([name, value]) => (value === null && own[name] === undefined ? name : []));
  if (unset.length > 0)
    throw new DekuperError(
      "ENV_MISSING",
      unset.map((name) => `--env ${name}: it is not set in your environment.`).join("\n"),
      {
        details: { field: `env.${unset[0]}` },
      },
    );
  const isKept = (item: string) => !entries.some(([name]) => item.split("=")[0] === name);
  const env = Array.isArray(file.env)
    ? [...file.env.filter(isKept), ...flags]
    : { ...file.env, ...Object.fromEntries(entries) };
  return mapRoles({ ...file, env }, ({ env: own, ...role }) => ({
    ...role,
    ...(own && {
      env: Array.isArray(own)
        ? own.filter(isKept)
        : Object.fromEntries(Object.entries(own).filter(([name]) => isKept(name))),
    }),
  }));
}
