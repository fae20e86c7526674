/** Checks the data, chooses the model and the machine, says what it has found, and writes the recipe's files. */
import { writeFile } from "node:fs/promises";
import { join, parse, resolve } from "node:path";
import { settleFindings } from "@dekuper/client/internal/tasks";
import { indexHostsOf, readHubLoginForInputs } from "@dekuper/client/node/internal/tasks";
import type { TaskWarning } from "@dekuper/protocol";
import { isDekuperError, plainText, slugify } from "@dekuper/protocol";
import {
  type CheckedData,
  counted,
  describeBadRows,
  hintFor,
  objectionTo,
  type Question,
} from "@dekuper/tune/data";
import { planRecipe, type RecipeTask, recipeTaskOf } from "@dekuper/tune/recipes";
import type { CommandContext } from "../../../context/context.ts";
import { type Field, formatFields } from "../../../output/table.ts";
import type { Terminal } from "../../../output/terminal.ts";
import { findingOptionsOf } from "../../../task/findings.ts";
import { gpuListingsOf } from "../gpus.ts";
import { checkDataAt } from "./data-on-disk.ts";
import type { TuneFlags } from "./flags.ts";
import { dataFields, exampleField } from "./preview.ts";

const MAX_NAME_LENGTH = 30;

export const runNameFor = (path: string): string =>
  slugify(slugify(parse(resolve(path)).name).slice(0, MAX_NAME_LENGTH)) || "tune";

function noteFields(out: Terminal, fields: readonly Field[]): void {
  const { isTTY, columns } = out.streams.stderr;
  const aligned = fields.map(([name, value]): Field => [name.padEnd("settings".length), value]);
  out.note(
    formatFields(aligned, isTTY ? columns : undefined, (name) => out.paintNote("gray", name)).join("\n"),
  );
}

const findingsOf = (questions: readonly Question[], { ignoredColumns }: CheckedData): TaskWarning[] =>
  questions.map((question) => ({
    kind: question.columns.length > 0 ? "unused-column" : (question.about as TaskWarning["kind"]),
    message: `${question.message}\n${plainText(hintFor(question, ignoredColumns))}`,
  }));

/** Throws `DATA_INVALID`, after showing how the data was read. Only a check or a dry run prints its open questions. */
export async function requireGoodData(
  context: CommandContext,
  path: string,
  flags: TuneFlags,
  folder?: string,
): Promise<CheckedData> {
  const { out } = context;
  const data = await checkDataAt(context, path, flags, folder);
  const objection = objectionTo(data, flags.skipBadRows);
  // Otherwise the example waits for the model, which decides where it is cut.
  const example = objection || data.questions.length > 0 ? [exampleField(data)] : [];
  if (!flags.check || objection) noteFields(out, [...dataFields(data), ...example]);
  const others = data.warnings.filter(
    (warning) => !data.questions.some(({ message }) => message === warning),
  );
  const asked =
    flags.check || flags.dryRun ? findingsOf(data.questions, data).map(({ message }) => message) : [];
  for (const warning of [...others, ...asked])
    if (!objection || !warning.startsWith(objection.message)) out.warn(warning);
  if (objection) throw objection;
  if (data.rows.bad > 0) out.warn(`Skipping ${counted(data.rows.bad, "row")}:\n${describeBadRows(data)}`);
  return data;
}

export async function prepareRecipe(
  context: CommandContext,
  path: string,
  flags: TuneFlags,
  folder: string,
  isResumed = false,
): Promise<Pick<RecipeTask, "task"> & { readonly data: CheckedData }> {
  const { out, env, signal } = context;
  const data = await requireGoodData(context, path, flags, folder);
  const settle = async (questions: readonly Question[]): Promise<void> => {
    // A resumed run must get the rows that it had, so its questions are settled.
    if (!flags.dryRun && !isResumed)
      await settleFindings(findingsOf(questions, data), findingOptionsOf(context));
  };
  await settle(data.questions);
  const market = await context.readMarket().catch((error: unknown) => {
    // The code can be had without a market.
    if (flags.eject === undefined || !isDekuperError(error, "NETWORK_UNKNOWN")) throw error;
    return undefined;
  });
  const offered = market && gpuListingsOf(await market.allNodes());
  const { start } = flags;
  const plan = await planRecipe(
    { data, typed: flags, model: flags.model, start, gpu: flags.gpu, offered },
    { login: await readHubLoginForInputs(env), signal },
  );

  const { recipe, model, parameters, questions, warnings, isSmallDefault } = plan;
  const example = exampleField(data, plan.lengthLimit);
  const isExampleShown = data.questions.length > 0 && example[1] === exampleField(data)[1];
  const size = new Intl.NumberFormat("en", { notation: "compact" }).format(model.weights);
  const settings = Object.entries(parameters).map(
    ([name, value]) => `--${name.replace(/[A-Z]/, "-$&").toLowerCase()}=${value}`,
  );
  noteFields(out, [
    ...(isExampleShown ? [] : [example]),
    ["recipe", `${recipe.name}: ${recipe.about}`],
    [
      "model",
      `${start ? `${start.name}${start.origin ? `, tuned from ${model.id}` : ""}` : model.id} (${size} parameters)${isSmallDefault ? "\nA small default, because the run has no real GPU for a larger one." : ""}`,
    ],
    ["settings", settings.join(" ")],
  ]);
  for (const warning of warnings) out.warn(warning);
  if (flags.dryRun) for (const { message } of findingsOf(questions, data)) out.warn(message);
  await settle(questions);
  out.note("");

  const { task, files } = await recipeTaskOf({
    ...plan,
    name: runNameFor(path),
    data,
    indexHosts: await indexHostsOf(env),
  });
  for (const [name, text] of Object.entries(files)) await writeFile(join(folder, name), text);
  await start?.stage(folder);
  return { task, data };
}
