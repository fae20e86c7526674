import { readdir, stat } from "node:fs/promises";
import { basename, join, resolve, sep } from "node:path";
import { indexHostsOf } from "@dekuper/client/node/internal/tasks";
import { DekuperError } from "@dekuper/protocol";
import { excerpt, FILE_FORMATS, quotedList } from "@dekuper/tune/data";
import {
  isClassifier,
  type PredictionRows,
  type PredictionSource,
  predictTaskOf,
  writePredictionRows,
} from "@dekuper/tune/recipes";
import type { Handler } from "../../../context/handler.ts";
import { formatCount, plural } from "../../../output/format.ts";
import { formatFields } from "../../../output/table.ts";
import type { Terminal } from "../../../output/terminal.ts";
import type { RunFlags } from "../run.ts";
import { fitted } from "../tune/preview.ts";
import { openSeekable } from "../tune/seekable-file.ts";
import { findTunedRun } from "./find-model.ts";
import { launch } from "./launch.ts";

const EXAMPLE_WIDTH = 62;
/** Prose would join the lines of the file. */
const FORMATS = FILE_FORMATS.filter((format) => format !== "prose");

type ValueFlag =
  | "text"
  | "prompt"
  | "messages"
  | "label"
  | "sheet"
  | "encoding"
  | "format"
  | "runnersUp"
  | "systemMessage"
  | "maxTokens";

interface PredictFlags extends RunFlags, Readonly<Partial<Record<ValueFlag, string>>> {
  readonly skipBadRows?: boolean;
}

async function sourceAt(path: string): Promise<PredictionSource> {
  const facts = await stat(path);
  if (facts.isFile()) return { name: basename(path), content: await openSeekable(path) };
  if (!facts.isDirectory()) throw new DekuperError("USAGE", `${path} is neither a file nor a folder.`);
  const files = [];
  for (const name of await readdir(path, { recursive: true }))
    if ((await stat(join(path, name))).isFile())
      files.push({ path: name.split(sep).join("/"), open: () => openSeekable(join(path, name)) });
  return { files };
}

function explainUnreadable(cause: unknown): never {
  const { code, syscall, path } = cause as NodeJS.ErrnoException;
  if (syscall === undefined) throw cause;
  const message =
    code === "ENOENT" ? `There is no file or folder ${path}.` : `${path} cannot be read: ${code}.`;
  throw new DekuperError("INPUT_MISSING", message, {
    cause,
    details: { path },
    hint: "Name the run first, and then the file: dekuper predict RUN FILE.",
  });
}

function describeRows(out: Terminal, data: PredictionRows): string {
  const { rows, format, sheet, encoding, used, labelled, example, added } = data;
  const lines =
    "text" in example ? [example.text] : example.messages.map(({ role, content }) => `${role}: ${content}`);
  const reading = [format, sheet && `sheet ${quotedList([sheet])}`, encoding !== "utf-8" && encoding];
  const input = used.messages ?? used.prompt ?? used.text;
  const source = used.label ? ` in ${quotedList([used.label])}` : "";
  return formatFields(
    [
      ["data", `${plural(rows, "row")} (${reading.filter(Boolean).join(", ")})`],
      ["input", input && `"${excerpt(input, 120)}"`],
      ["first", lines.map((line) => fitted(line, EXAMPLE_WIDTH)).join("\n")],
      ["labels", labelled > 0 ? `${formatCount(labelled)}${source}, to score the model` : undefined],
      ["adds", quotedList(added)],
    ],
    undefined,
    (name) => out.paintNote("gray", name),
  ).join("\n");
}

/** `dekuper predict RUN FILE`: labels or answers a file's rows with the model that a run has tuned. */
export const predict: Handler<PredictFlags> = async (context, [name = "", path = ""], flags) => {
  const { out, progress, env, signal } = context;
  const { text, prompt, messages, label, sheet, encoding, skipBadRows } = flags;
  const { runnersUp, systemMessage, maxTokens } = flags;
  const format = FORMATS.find((one) => one === flags.format);
  if (format !== flags.format)
    throw new DekuperError(
      "USAGE",
      `--format: got ${JSON.stringify(flags.format)}, expected ${FORMATS.join(", ")}.`,
    );
  const source = await sourceAt(path).catch(explainUnreadable);
  const tuned = await findTunedRun(context, name, systemMessage);
  const isChat = tuned.kind === "chat";
  // Either flag names the one column of a model's input.
  const columns = isChat ? { prompt: prompt ?? text, messages } : { text: text ?? prompt, label };
  if (messages !== undefined && !isChat)
    throw new DekuperError("USAGE", `--messages goes with a chat model, and ${tuned.typed} is none.`);
  if ((label ?? runnersUp) !== undefined && !isClassifier(tuned))
    throw new DekuperError(
      "USAGE",
      `${label === undefined ? "--runners-up" : "--label"} goes with a classifier, and ${tuned.typed} is none.`,
    );
  const reading = { sheet, encoding, format };
  const answers = { "runners-up": runnersUp, "system-message": systemMessage, "max-tokens": maxTokens };
  let data: PredictionRows | undefined;
  const result = await launch(context, flags, {
    taskPath: `${resolve(path)}.predict.task.yaml`,
    words: ["predict", tuned.typed, path],
    own: { text, prompt, messages, label, ...reading, "skip-bad-rows": skipBadRows, ...answers },
    prepare: async (append) => {
      const onProgress = (count: number): void =>
        progress.step("reading the data", `${formatCount(count)} rows`, { mayBeLong: true });
      const options = { columns, ...reading, skipBadRows, runnersUp, append, onProgress, signal };
      data = await writePredictionRows(source, tuned, options)
        .catch(explainUnreadable)
        .finally(() => progress.clear());
      out.note(describeRows(out, data));
      for (const warning of data.warnings) out.warn(warning);
      out.note("");
      return predictTaskOf(tuned, { rows: data, maxTokens, indexHosts: await indexHostsOf(env) });
    },
  });
  return { ...result, json: { ...(result.json as object), data } };
};
