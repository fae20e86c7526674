import { basename, join, resolve } from "node:path";
import type { LocalRun } from "@dekuper/client/internal/runs";
import { DekuperError, isRemote, parseGpu } from "@dekuper/protocol";
import { changesSince, describeLongRows, parametersOf, recipeFor } from "@dekuper/tune/recipes";
import { parseFlagValue } from "../../../base/arguments.ts";
import type { CommandContext } from "../../../context/context.ts";
import type { CommandResult, Handler } from "../../../context/handler.ts";
import { printFields } from "../../../output/table.ts";
import { resolveNodeFlags } from "../../../task/provider-flags.ts";
import { normalizeResumeFlags } from "../../../task/resume-flag.ts";
import { findResumedRun, flagsToKeep } from "../../../task/resumed-flags.ts";
import { withEnvFlags } from "../../../task/task-flags.ts";
import { variableNamesOf } from "../../../task/typed-task.ts";
import { run } from "../run.ts";
import { eject } from "./eject.ts";
import { formatTuneCommand, parametersIn, recipeFlagsOf, type TuneFlags } from "./flags.ts";
import { formerReadingOf } from "./older-formats/former-reading.ts";
import { prepareRecipe, requireGoodData } from "./prepare.ts";
import { dataFields, exampleField } from "./preview.ts";
import { clearStagingFolders, createStagingFolder } from "./staging.ts";
import { findStartFolder } from "./start-folder.ts";

/** Such a file is never written. Its path makes the data's folder the run's project, and ties `--resume` to the data. */
const taskPathFor = (path: string): string => `${resolve(path)}.task.yaml`;

const withStart = async (context: CommandContext, flags: TuneFlags): Promise<TuneFlags> => ({
  ...flags,
  start: await findStartFolder(context, flags.model),
});

/** `dekuper tune DATA`: turns the data into a recipe's task folder, and runs that like any other task. */
export const tune: Handler<TuneFlags> = async (context, [path = ""], flags) => {
  parseFlagValue("--gpu", () => parseGpu(flags.gpu ?? 0));
  if (flags.check) {
    const data = await requireGoodData(context, path, await withStart(context, flags));
    const { maxLength } = parametersOf(recipeFor(data.kind, data.language), flags);
    const isFixed = flags.maxLength !== undefined;
    const long = maxLength && describeLongRows(data.tokenPercentiles, maxLength);
    if (long)
      context.out.warn(
        `${long} ${isFixed ? "The rest is cut off." : "A launch raises that limit if the model reads more, and otherwise cuts them."}`,
      );
    if (data.questions.length > 0)
      context.out.note(
        "A launch asks about this, and stops if nobody can answer. The flags above settle it.",
      );
    return {
      json: { data },
      print: (out) => {
        printFields(out, [...dataFields(data), exampleField(data, isFixed ? maxLength : undefined)]);
        out.next(formatTuneCommand(path, flags, context.env));
      },
    };
  }
  if (flags.eject !== undefined) return eject(context, path, await withStart(context, flags), flags.eject);
  const folder = await createStagingFolder(context, taskPathFor(path));
  try {
    return await launch(context, path, flags, folder);
  } finally {
    await clearStagingFolders(context, folder);
  }
};

async function launch(
  context: CommandContext,
  path: string,
  typed: TuneFlags,
  folder: string,
): Promise<CommandResult> {
  const { resume } = normalizeResumeFlags(typed);
  const taskPath = taskPathFor(path);
  const request = resume && { resume, name: typed.name, line: "", isEarlier: typed.earlier };
  const { local } = request ? await findResumedRun(context, { path: taskPath }, request) : {};
  const resumed = basename(local?.origin.file ?? "") === basename(taskPath) ? local : undefined;
  const flags = resumed ? withFlagsOf(resumed, typed, context) : { ...typed };
  const earlier = resumed?.launched?.spec.env;
  Object.assign(flags, await formerReadingOf(context, path, flags, earlier));
  // Defaults may have changed since that run, and so may the model's main branch.
  const isSameModel =
    earlier?.MODEL !== undefined &&
    !earlier.START_VERSION &&
    (flags.model ?? earlier.MODEL) === earlier.MODEL;
  const pinned = await withStart(context, {
    ...parametersIn(earlier ?? {}),
    ...flags,
    ...(isSameModel && { model: `${earlier.MODEL}@${earlier.MODEL_REVISION}` }),
  });
  if (pinned.start) Object.assign(flags, { model: pinned.start.address });
  const { task, data } = await prepareRecipe(context, path, pinned, folder, earlier !== undefined);
  const changes = earlier
    ? changesSince(earlier, withEnvFlags(task, flags.env ?? [], context.env).env as typeof task.env)
    : [];
  if (changes.length > 0)
    throw new DekuperError(
      "USAGE",
      `The run cannot be resumed after a change of its ${new Intl.ListFormat("en").format(changes)}.`,
      {
        hint: "Undo the change, or leave out --resume to start from the base model.",
      },
    );

  const nodes = await resolveNodeFlags(context);
  const inputs = (task.inputs ?? []).map((input) =>
    isRemote(input.from) ? input : { from: join(folder, input.from), to: input.from },
  );
  const prepared = {
    path: taskPath,
    file: { ...task, inputs },
    nodes,
    derivedFrom: pinned.start?.runId,
    again: formatTuneCommand(path, { ...flags, ...nodes }, context.env),
    recorded: formatTuneCommand(path, { ...flags, ...nodes, env: variableNamesOf(flags) }, context.env),
  };
  // The task has `--gpu` already, along with the memory that the model needs.
  Object.assign(context.options, flags, { gpu: undefined });
  context.out.caller = { ...context.out.caller, hasFile: false };
  const result = await run(context, [], { ...flags, prepared });
  return { ...result, json: { ...(result.json as object), data } };
}

function withFlagsOf(resumed: LocalRun, typed: TuneFlags, { env, out }: CommandContext): TuneFlags {
  const kept = flagsToKeep(resumed, typed, env);
  const flags = {
    ...recipeFlagsOf(resumed),
    ...typed,
    ...kept,
    env: [...(kept.env ?? []), ...(typed.env ?? [])],
  };
  if (formatTuneCommand("", flags, env) !== formatTuneCommand("", typed, env))
    out.remark("Keeping the resumed run's other settings.");
  return flags;
}
