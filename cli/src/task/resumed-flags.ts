/** Gives `--resume` the settings that were typed for the run which it resumes. They come from the command line in that run's record. */

import { existsSync } from "node:fs";
import { isAbsolute, relative, resolve } from "node:path";
import { belongsToProject, isConcealed, type RunRecord } from "@dekuper/client/internal";
import { readTaskFile } from "@dekuper/client/node";
import { originOf } from "@dekuper/client/node/internal";
import { DekuperError, isRemote } from "@dekuper/protocol";
import { slugify } from "@dekuper/protocol/internal";
import type { CommandContext } from "../context/context.ts";
import { REPEATABLE_OPTION } from "../context/handler.ts";
import type { Shell } from "./secret-references.ts";
import { type ResolvedTask, type TaskFlags, taskFlagsToArgs } from "./task-flags.ts";
import { taskOptions } from "./task-options.ts";

const SHELL_WORD = /(?:'[^']*'|\\.|[^\s'\\])+/gs;
/** The quoting that `formatRunCommand` writes, including its references to secrets. */
export const QUOTED_PART = /'([^']*)'|\\(.)|"\$\{(\w+):\?\}"/gs;

/** Finds the record of the run that `--resume` means. `line` is the command line without flags. */
export async function findResumedRecord(
  context: CommandContext,
  { path, file }: ResolvedTask,
  {
    resume,
    name,
    line,
  }: { readonly resume: true | string; readonly name: string | undefined; readonly line: string },
): Promise<RunRecord | undefined> {
  const origin = originOf(path);
  const ordered = (await (await context.dekuper()).account.records()).filter(
    (record) => record.run && belongsToProject(record, origin),
  );
  const own = ordered.filter((record) => record.origin.file === origin.file);
  if (resume !== true) {
    const [, digits = "-", round] = /^(0x[0-9a-f]+)(?:-(\d+))?$/.exec(resume.toLowerCase()) ?? [];
    const hasId = (record: RunRecord) =>
      [record.id, ...(record.run?.orders ?? [])].some((id) => id.startsWith(digits)) &&
      (round === undefined || Number(round) === (record.round ?? 1));
    return own.find((record) => record.name === resume) ?? own.find(hasId);
  }
  if (name !== undefined) return own.find((record) => record.name === slugify(name));
  // A file that lacks the earlier flags may not parse. Any other fault is reported when the task is loaded.
  const usual = (file ?? (await readTaskFile(path, { duration: "1h" }).catch(() => undefined)))?.name;
  const argumentsIn = (text: string) => splitLine(text).rest.join(" ");
  return (
    ordered.find((record) => record.name === usual) ??
    own.find(
      ({ trial, origin: { again } }) =>
        !trial && again !== undefined && argumentsIn(again) === argumentsIn(line),
    )
  );
}

export function splitLine(line: string): { readonly options: string[]; readonly rest: string[] } {
  const words: string[] = line.match(SHELL_WORD) ?? [];
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  return { options: words.slice(0, end), rest: words.slice(end + 1) };
}

/**
 * Returns a run's task flags that are not among the `typed` ones. Each `--env` counts by its variable's name. Records have
 * no secrets, so those come from `shell`. Throws `ENV_MISSING`.
 */
export function flagsToKeep(
  { origin, task }: Pick<RunRecord, "origin" | "task">,
  typed: TaskFlags,
  shell: Shell,
  here: string = process.cwd(),
): TaskFlags {
  const { options: words } = splitLine(origin.again ?? "");
  const { startedIn = here } = origin;
  const rebased = (value: string): string =>
    startedIn === here || isRemote(value) || isAbsolute(value) || value.startsWith("~")
      ? value
      : `./${relative(here, resolve(startedIn, value))}`;
  const kept: Record<string, unknown> = {};
  for (const option of taskOptions) {
    if (typeof option === "string") continue;
    const [flag = "", placeholder] = option[0].split(" ");
    const key = flag
      .slice(2)
      .replace(/-(.)/g, (_, letter: string) => letter.toUpperCase()) as keyof TaskFlags;
    const found = words.flatMap((word, at) => (word === flag ? (words[at + 1] ?? "") : []));
    if (found.length === 0 || (typed[key] !== undefined && key !== "env")) continue;
    const requireSecret = (name: string): string => {
      const value = shell[name];
      if (value !== undefined) return value;
      throw new DekuperError(
        "ENV_MISSING",
        `The resumed run had a secret in ${flag}, and secrets are not stored.`,
        {
          hint: `Set ${name} in your environment, or type that ${flag} again.`,
        },
      );
    };
    const values = (placeholder ? found : []).flatMap((word) => {
      const value = word.replace(
        QUOTED_PART,
        (_, quoted, escaped, name) => quoted ?? escaped ?? requireSecret(name),
      );
      const isPath =
        flag === "--input" ||
        (flag === "--with" && /[./]/.test(value) && existsSync(resolve(startedIn, value)));
      if (key !== "env") return isPath ? rebased(value) : value;
      if (typed.env?.some((one) => one.split("=")[0] === value)) return [];
      const stored = task?.spec.env[value];
      if (stored !== undefined && !isConcealed([stored])) return `${value}=${stored}`;
      requireSecret(value);
      return value;
    });
    const value = placeholder === undefined || (option[2] === REPEATABLE_OPTION ? values : values.at(-1));
    // The SDK carries over the choice of providers, and consent is given anew for each run.
    if (taskFlagsToArgs({ [key]: value }).length > 0) kept[key] = value;
  }
  return kept;
}
