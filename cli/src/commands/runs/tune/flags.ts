/** The flags of `dekuper tune`, and their way into and out of a run's command line. */

import type { LocalRun } from "@dekuper/client/internal/runs";
import { DekuperError, shellQuote } from "@dekuper/protocol";
import { type DataOptions, FILE_FORMATS } from "@dekuper/tune/data";
import { PARAMETER_NAMES, type ParameterName, RECIPE_PARAMETERS, RECIPES } from "@dekuper/tune/recipes";
import { QUOTED_PART, splitLine } from "../../../task/resumed-flags.ts";
import type { Shell } from "../../../task/secret-references.ts";
import { formatRunCommand } from "../../../task/typed-task.ts";
import type { RunFlags } from "../run.ts";
import { recipeOptions } from "./options.ts";
import type { StartFolder } from "./start-folder.ts";

type ValueFlag =
  | ParameterName
  | "model"
  | "recipe"
  | "text"
  | "label"
  | "prompt"
  | "answer"
  | "messages"
  | "system"
  | "ignore"
  | "where"
  | "test"
  | "format"
  | "sheet"
  | "encoding";

export interface TuneFlags extends RunFlags, Readonly<Partial<Record<ValueFlag, string>>> {
  readonly skipBadRows?: boolean;
  readonly combineLabels?: boolean;
  readonly mergeLabels?: boolean;
  readonly check?: boolean;
  readonly eject?: string;
  /** What `model` names, if that is on this machine. */
  readonly start?: StartFolder | undefined;
}

const OWN_FLAGS = recipeOptions.flatMap((option) => {
  if (typeof option === "string") return [];
  const [flag = ""] = option[0].split(" ");
  const key = flag.slice(2).replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
  return {
    flag,
    key: key as ValueFlag | "skipBadRows" | "combineLabels" | "mergeLabels",
    hasValue: flag !== option[0],
  };
});

function oneOf<Name extends string>(flag: string, names: readonly Name[], value?: string): Name | undefined {
  if (value === undefined || names.includes(value as Name)) return value as Name | undefined;
  const expected = new Intl.ListFormat("en-GB", { type: "disjunction" }).format(names);
  throw new DekuperError("USAGE", `${flag}: got ${value}, expected ${expected}.`);
}

export function dataOptionsOf(flags: TuneFlags): DataOptions {
  const { text, label, prompt, answer, messages, system, encoding, sheet, where } = flags;
  const recipe = oneOf(
    "--recipe",
    Object.values(RECIPES).map(({ name }) => name),
    flags.recipe,
  );
  return {
    columns: { text, label, prompt, answer, messages, system },
    kinds: recipe && RECIPES[recipe].kinds,
    format: oneOf("--format", FILE_FORMATS, flags.format),
    ignore: flags.ignore?.split(",").flatMap((name) => name.trim() || []),
    combinesLabels: flags.combineLabels,
    mergesLabels: flags.mergeLabels,
    earlier: flags.start?.earlier,
    encoding,
    sheet,
    where,
  };
}

export function formatTuneCommand(data: string, flags: TuneFlags, shell: Shell): string {
  const own = OWN_FLAGS.flatMap(({ flag, key }) => {
    const value = flags[key];
    return typeof value === "string" ? [flag, shellQuote(value)] : value ? flag : [];
  });
  const shared = formatRunCommand([], { ...flags, afterDashes: undefined }, true, shell);
  return shared.replace("dekuper run", () => ["dekuper tune", shellQuote(data), ...own].join(" "));
}

/** Returns the recipe's flags as they were typed for an earlier run. */
export function recipeFlagsOf({ origin }: Pick<LocalRun, "origin">): TuneFlags {
  const words = splitLine(origin.again ?? "").options.map((word) => word.replace(QUOTED_PART, "$1$2"));
  return Object.fromEntries(
    OWN_FLAGS.filter(({ flag }) => words.includes(flag)).map(({ flag, key, hasValue }) => [
      key,
      !hasValue || words[words.indexOf(flag) + 1],
    ]),
  );
}

/** Returns the parameters among a run's variables. */
export const parametersIn = (env: Readonly<Record<string, string>>): TuneFlags =>
  Object.fromEntries(
    PARAMETER_NAMES.map((name) => [name, env[RECIPE_PARAMETERS[name].variable]]).filter(
      ([, value]) => value !== undefined,
    ),
  );
