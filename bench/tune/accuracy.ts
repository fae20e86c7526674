/**
 * Compares the default classifier of `dekuper tune` with two baselines, on data sets that the caller brings.
 *
 * A data set is a folder with `train.csv` and `test.csv`, whose last column is the label, or with `train/LABEL/` and
 * `test/LABEL/` for images. Its `credit.txt`, if it has one, is quoted under the table.
 */
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { appendFile, mkdir, mkdtempDisposable, readFile, stat, writeFile } from "node:fs/promises";
import { homedir, tmpdir } from "node:os";
import { basename, join, resolve } from "node:path";
import { promisify } from "node:util";
import { parseTaskFile } from "@dekuper/protocol";
import { parseRecipeReport } from "../../packages/tune/src/recipes/report.ts";
import { recipePython } from "../../test/recipes/python.ts";
import { cleanedUp } from "../clean-up.ts";
import { markdownTable, type Report, say } from "../report.ts";

const COMMAND = join(import.meta.dirname, "../../cli/bin/dekuper.mjs");

/** Scores are shares of the test rows. */
export interface Measured {
  readonly name: string;
  readonly model: string;
  readonly credit: string;
  readonly rows: { readonly training: number; readonly test: number };
  readonly tfidf?: number;
  readonly frozen: number;
  readonly head: number | undefined;
  readonly tune: number;
  readonly deliveredStep: number | undefined;
  readonly headVerdict: string | undefined;
}

/** Makes all checked rows of `data` its training rows, and all of `test` its held-out rows. */
async function holdOut(data: string, test: string): Promise<void> {
  const rowsIn = async (folder: string): Promise<{ offset?: number }[]> =>
    (await Promise.all(["train", "test"].map((name) => readFile(join(folder, `${name}.jsonl`), "utf8"))))
      .flatMap((text) => text.split("\n").slice(0, -1))
      .map((line) => JSON.parse(line));
  const rows = { train: await rowsIn(data), test: await rowsIn(test) };
  const images = join(data, "images.bin");
  if (existsSync(images)) {
    const { size } = await stat(images);
    for (const row of rows.test) row.offset = size + (row.offset ?? 0);
    await appendFile(images, await readFile(join(test, "images.bin")));
  }
  for (const [name, own] of Object.entries(rows))
    await writeFile(
      join(data, `${name}.jsonl`),
      own.map((row) => `${JSON.stringify(row)}\n`),
    );
  const manifest = JSON.parse(await readFile(join(data, "dataset.json"), "utf8"));
  await writeFile(
    join(data, "dataset.json"),
    JSON.stringify({ ...manifest, distinctHeldOut: rows.test.length }),
  );
}

/** Takes `FOLDER`, or `FOLDER:ROWS` for at most so many training rows of each label. */
async function measureOne(data: string, python: string): Promise<Measured> {
  const [, path = "", perLabel = "0"] = /^(.*?)(?::(\d+))?$/s.exec(data) ?? [];
  const source = resolve(path);
  const suffix = ["", ".csv"].find((one) =>
    ["train", "test"].every((name) => existsSync(join(source, name + one))),
  );
  if (suffix === undefined)
    throw new RangeError(`--data: ${path} has neither train.csv and test.csv, nor train/ and test/.`);
  await using scratch = await cleanedUp(() => mkdtempDisposable(join(tmpdir(), "dekuper-bench-tune-")));
  const [sample, task, home] = ["sample", "task", "home"].map((name) => join(scratch.path, name)) as [
    string,
    string,
    string,
  ];
  await mkdir(home);
  const run = async (
    program: string,
    args: readonly string[],
    cwd: string,
    env = {},
    isShown = false,
  ): Promise<string> => {
    const options = { cwd, env: { ...process.env, ...env }, maxBuffer: 2 ** 28 };
    const running = promisify(execFile)(program, args, options);
    if (isShown) running.child.stdout?.pipe(process.stderr);
    return (await running).stdout;
  };

  await run(python, [join(import.meta.dirname, "sample.py"), source, sample, perLabel], scratch.path);
  for (const [name, folder] of Object.entries({ train: task, test: join(scratch.path, "test") })) {
    const tune = ["tune", name + suffix, "--gpu", "0", "--eject", folder];
    await run(process.execPath, [COMMAND, ...tune], sample, { DEKUPER_STATE: home });
  }
  await holdOut(join(task, "data"), join(scratch.path, "test/data"));
  const { env } = parseTaskFile(await readFile(join(task, "task.yaml"), "utf8"), "task.yaml");
  // No provider has downloaded the model, and the recipe writes its samples into the home folder.
  const variables = {
    ...(env as Record<string, string>),
    HF_HUB_OFFLINE: "0",
    HF_HOME: process.env.HF_HOME ?? join(homedir(), ".cache/huggingface"),
    HOME: home,
    OMP_NUM_THREADS: "1",
  };
  say(`Training on ${basename(source)}.`);
  await run(python, ["-u", "train.py"], task, variables, true);
  const report = parseRecipeReport(await readFile(join(task, "output/report.json"), "utf8"));
  const accuracy = report?.scores.find(({ metric }) => metric === "accuracy");
  if (report === undefined || accuracy?.after == null)
    throw new Error(`${path} gave no classifier's report.`);
  const { rows, deliveredStep, headVerdict } = report;
  say(
    `Step ${deliveredStep} scores ${accuracy.after}, and the head ${accuracy.head}. Fitting the baselines.`,
  );
  return {
    name: basename(source),
    model: basename((env as Record<string, string>).MODEL ?? ""),
    credit: (await readFile(join(source, "credit.txt"), "utf8").catch(() => "")).trim(),
    rows: { training: rows.trained + (rows.validation ?? 0), test: rows.heldOut },
    ...JSON.parse(await run(python, [join(import.meta.dirname, "baselines.py")], task, variables)),
    head: accuracy.head,
    tune: accuracy.after,
    deliveredStep,
    headVerdict,
  };
}

export function reportOf(sets: readonly Measured[]): Report {
  const percent = (share: number | undefined): string =>
    share === undefined ? "" : `${(100 * share).toFixed(1)} %`;
  const table = markdownTable(
    ["", "training rows", "test rows", "TF-IDF", "frozen model", "`tune`'s head", "`tune`", "beats its head"],
    sets.map(({ name, model, rows, tfidf, frozen, head, tune, headVerdict }) => [
      `${name}, ${model}`,
      ...[rows.training, rows.test].map((count) => count.toLocaleString("en")),
      ...[tfidf, frozen, head, tune].map(percent),
      { improved: "yes", unclear: "not clearly" }[headVerdict ?? ""] ?? "no",
    ]),
  );
  const method = [
    "Accuracy on test rows that chose nothing, with one seed. `dekuper tune --gpu 0 --eject` writes the task with its defaults for a CPU. The set's own test rows replace its held-out rows, and its script runs directly, on one thread. It sets a tenth of the training rows aside for validation. Both baselines are scikit-learn's logistic regression with C = 10 on all training rows: on TF-IDF of words and character n-grams, and on the normalized embeddings of the same frozen model. The last column is the run's own verdict, which asks for two standard errors.",
    "Add `--data FOLDER` to the command for each set, or `--data FOLDER:19` for 19 training rows of each label. A folder has `train.csv` and `test.csv` with the label last, or the folders `train` and `test`, with a folder of images for each label.",
    sets.flatMap(({ name, credit }) => (credit ? `- **${name}:** ${credit}` : [])).join("\n"),
  ];
  return {
    figures: Object.fromEntries(sets.map(({ name, ...figures }) => [name, figures])),
    section: { title: "Classifiers without code", table, method: method.join("\n\n").trim() },
  };
}

export async function measureAccuracy(data: readonly string[] = []): Promise<Report> {
  if (data.length === 0) {
    say("Skipping tune, which needs --data FOLDER.");
    return { figures: {} };
  }
  const python = await recipePython();
  const sets: Measured[] = [];
  for (const one of data) sets.push(await measureOne(one, python));
  return reportOf(sets);
}
