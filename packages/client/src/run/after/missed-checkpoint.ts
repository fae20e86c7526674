/**
 * Notices a task that expects an earlier run's checkpoint, which `after` does not pass on. Most scripts load a checkpoint
 * only if it exists, so an evaluation would score random weights and succeed.
 *
 * Naming CHECKPOINT_DIR proves nothing by itself, because the next stage of a training saves its own checkpoints there.
 */

import { readCommandSources } from "@dekuper/project/command";
import { baseNameOf, parentsOf } from "@dekuper/project/files";
import { msg, onCommandLine, type TaskWarning, taskWarning } from "@dekuper/protocol";
import type { PreparedTask } from "../../task/task.ts";
import { shortIdOf } from "../submission.ts";
import { podPathOf } from "./merge.ts";
import { leavesCheckpoint } from "./omissions.ts";
import type { Ancestor } from "./predecessor.ts";
import type { ChosenEntries } from "./result-trees.ts";

const NAMES_FOLDER = /\bCHECKPOINT_DIR\b|(?<![\w.})/])\/checkpoint(?![\w.-])/;
const LOADS = /load|from_pretrained|restore|\bcat\b/i;
const SAVES = /save|dump|write|out(put)?[-_]?dir|>\s*"?(\$\{?CHECKPOINT_DIR|\/checkpoint)/i;
const TRAINS = /\.(backward|fit|step)\(|\.train\(\)|Trainer\b|apply_(gradients|updates)/;
const TRAINING_COMMAND = /train|tune/i;
/** Matches `eval.py`, `--eval-only` and `mode=test`, but not `--eval-steps 100` or `--val test.csv`. */
const EVALUATION_COMMAND =
  /(?:^|[\s/]|mode=)-*(?:eval(?:uate)?|test|predict|infer(?:ence)?|sample|generate)(?:[-_]only|\.py|\.sh)?(?=$|\s+(?![\d.])|;)/;
const WEIGHTS = /\.(pt|pth|ckpt|safetensors|bin|npz|h5|keras|msgpack|pkl|joblib|onnx|gguf|distcp)$/;
/** A file of this size may be a model or a data set, whatever its name. */
const MIN_PRODUCT_BYTES = 2 ** 20;

export interface CheckpointEvidence {
  /** The command, without `setup`. */
  readonly command: string;
  /** The code that the command runs, and the values of the task's variables. */
  readonly texts: readonly string[];
  readonly inherited: readonly { readonly path: string; readonly size: number }[];
  /** True if the earlier run could have left its work in one of this task's volumes. */
  readonly sharesVolume: boolean;
}

/** Tells whether a text names one of these files, or ends a string or a path with one of their folders. */
function namesAnyOf(paths: readonly string[], text: string): boolean {
  const [files, folders] = [
    new Set(paths.map(baseNameOf)),
    new Set(paths.flatMap(parentsOf).map(baseNameOf)),
  ];
  return [...text.matchAll(/([\w.-]+)(\/?["']|\/\s|\/$)?/g)].some(
    ([, name = "", end]) => files.has(name) || (end !== undefined && folders.has(name)),
  );
}

/** Tells whether CHECKPOINT_DIR seems to be the only place where a task looks for the earlier run's model. */
export function expectsCheckpoint({ command, texts, inherited, sharesVolume }: CheckpointEvidence): boolean {
  const lines = [command, ...texts].flatMap((text) => text.split("\n")).filter((line) => !/^\s*#/.test(line));
  const naming = lines.filter((line) => NAMES_FOLDER.test(line));
  const weights = inherited.map(({ path }) => path).filter((path) => WEIGHTS.test(path));
  // The command may name both the model to start from and the folder to save in, so each word counts by itself.
  const words = command.split(/\s+/).map((word) => `"${word}"`);
  const reading = [...lines.filter((line) => !SAVES.test(line)), ...words].filter(
    (line) => !NAMES_FOLDER.test(line),
  );
  if (naming.length === 0 || namesAnyOf(weights, reading.join("\n"))) return false;
  const evaluates = EVALUATION_COMMAND.test(command);
  const saves =
    naming.some((line) => SAVES.test(line)) ||
    lines.some((line) => TRAINS.test(line)) ||
    (!evaluates && TRAINING_COMMAND.test(command));
  if (!saves) return evaluates || lines.some((line) => LOADS.test(line));
  const hasProduct = weights.length > 0 || inherited.some(({ size }) => size >= MIN_PRODUCT_BYTES);
  return !sharesVolume && (evaluates || !hasProduct);
}

/** Call it once the earlier runs have ended, and not for a task that resumes, which has a checkpoint of its own. */
export async function missedCheckpointWarnings(
  { spec, inputs, commandText: command = spec.command.join(" ") }: PreparedTask,
  ancestors: readonly Ancestor[],
  { kept }: ChosenEntries,
): Promise<TaskWarning[]> {
  const earlier = ancestors.findLast((ancestor) => leavesCheckpoint(ancestor, spec));
  if (earlier === undefined) return [];
  const sources = await readCommandSources({ text: command, words: [] }, inputs?.folder);
  const isExpected = expectsCheckpoint({
    command,
    texts: [...sources, ...Object.values(spec.env)],
    inherited: [...kept.keys()].flatMap((entry) =>
      "size" in entry ? { path: podPathOf(entry), size: entry.size } : [],
    ),
    sharesVolume: earlier.spec?.volumes?.some((name) => spec.volumes?.includes(name)) ?? false,
  });
  if (!isExpected) return [];
  const { run } = earlier;
  const remedy = onCommandLine(
    `To start with it, use \`--resume=${shortIdOf(run)}\` instead of \`--after\`.`,
    "To start with it, resume that run instead.",
  );
  return [
    taskWarning(
      "checkpoint-not-inherited",
      msg`The task seems to load the checkpoint of ${run.name}, but its CHECKPOINT_DIR would start empty. ${remedy}`,
    ),
  ];
}
