/** Finds the model on this machine that `--model` names: a folder, or the result of an earlier run. */
import { createHash } from "node:crypto";
import { constants, createReadStream, existsSync, globSync } from "node:fs";
import { copyFile, mkdir, readFile, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { RunOverview } from "@dekuper/client";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import {
  CONFIG_FILES,
  MODEL_FILE,
  RECIPE_RESULT,
  START_FOLDER,
  type StartModel,
  startModelOf,
} from "@dekuper/tune/recipes";
import type { Hex } from "viem";
import type { CommandContext } from "../../../context/context.ts";
import { findRun, runNameOrId, shortRunId } from "../../../runs/find-run.ts";
import { Reporter } from "../../../runs/reporter.ts";
import { requireSuccess } from "../tuned/find-model.ts";
import { readResultText } from "../tuned/result.ts";

export interface StartFolder extends StartModel {
  /** The value of `--model` that means the same model after another run has taken its name. */
  readonly address: string;
  /** The id of the record of the run that trained it, if `--model` named that run. */
  readonly runId?: Hex | undefined;
  /** Copies the model's files into a task's folder. */
  stage(taskFolder: string): Promise<void>;
}

/** An export's result has its own model, and perhaps the adapter too. */
const modelIn = (folder: string): string | undefined =>
  [".", "output/export", RECIPE_RESULT.model, "export", "model"]
    .map((path) => join(folder, path))
    .find((path) => CONFIG_FILES.some((name) => existsSync(join(path, name))));

/** A bare name that no run has may be a model of Hugging Face, such as gpt2. */
async function runNamed(context: CommandContext, text: string): Promise<RunOverview | undefined> {
  const [, address] = /^run:\/\/(.+?)(?:\/model)?\/?$/.exec(text) ?? [];
  if (address !== undefined) return findRun(await context.session(), address);
  if (!/^[\w-]+$/.test(text)) return undefined;
  try {
    return await findRun(await context.session(), text);
  } catch (error) {
    if (isDekuperError(error, "NOT_FOUND") || isDekuperError(error, "NETWORK_UNKNOWN")) return undefined;
    throw error;
  }
}

/** Downloads the result, unless this machine has it. */
async function resultOf(context: CommandContext, run: RunOverview): Promise<string> {
  requireSuccess(run, runNameOrId(run));
  const dekuper = await context.dekuper();
  const folder = await dekuper.read(run).resultFolder();
  if (folder !== undefined && existsSync(join(folder, "output"))) return folder;
  const handle = await dekuper.attach(run, { signal: context.signal, onEvent: new Reporter(context).show });
  return ((await handle.fetch()) as { readonly folder: string }).folder;
}

async function openFolder(
  { progress, signal }: CommandContext,
  folder: string,
  { name, address }: Pick<StartFolder, "name" | "address">,
): Promise<StartFolder> {
  const paths = globSync(["*", "*/config.json"], { cwd: folder }).sort();
  const sizes = new Map<string, number>();
  const digest = createHash("sha256");
  for (const path of paths.filter((one) => MODEL_FILE.test(one))) {
    progress.step("reading the model", path, { mayBeLong: true });
    sizes.set(path, (await stat(join(folder, path))).size);
    for await (const chunk of createReadStream(join(folder, path), { signal })) digest.update(chunk);
  }
  progress.clear();
  const start = await startModelOf({
    name,
    version: digest.digest("hex").slice(0, 12),
    sizes,
    // In Hugging Face's cache, each file is a symlink.
    read: async (path) => (paths.includes(path) ? readFile(join(folder, path), "utf8") : ""),
    dataset: await readResultText(join(folder, "../.."), RECIPE_RESULT.dataset),
  });
  const stage = async (taskFolder: string): Promise<void> => {
    for (const path of sizes.keys()) {
      progress.step("copying the model", path, { mayBeLong: true });
      const copy = join(taskFolder, START_FOLDER, path);
      await mkdir(dirname(copy), { recursive: true });
      await copyFile(join(folder, path), copy, constants.COPYFILE_FICLONE);
    }
    progress.clear();
  };
  return { ...start, address, stage };
}

/** Returns undefined for a model of Hugging Face. Throws `USAGE`, `INPUT_MISSING`, `NOT_FOUND` or `WRONG_STATE`. */
export async function findStartFolder(context: CommandContext, text = ""): Promise<StartFolder | undefined> {
  if (text === "") return undefined;
  const missing = (message: string): Error =>
    new DekuperError("INPUT_MISSING", message, {
      hint: "Name a run of `dekuper tune`, or a folder with a config.json or an adapter_config.json.",
      details: { field: "model" },
    });
  const own = modelIn(text);
  if (own !== undefined) return openFolder(context, own, { name: text, address: text });
  if (/^[./~]/.test(text))
    throw missing(existsSync(text) ? `${text} has no model.` : `There is no folder ${text}.`);
  const run = await runNamed(context, text);
  if (run === undefined) return undefined;
  const name = runNameOrId(run);
  const folder = modelIn(await resultOf(context, run));
  if (folder === undefined) throw missing(`The result of ${name} has no model in ${RECIPE_RESULT.model}.`);
  const start = await openFolder(context, folder, { name, address: `run://${shortRunId(run)}` });
  return { ...start, runId: run.local?.id ?? run.taskId };
}
