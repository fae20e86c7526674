import { readdir, stat } from "node:fs/promises";
import { basename, join, resolve, sep } from "node:path";
import { indexHostsOf } from "@dekuper/client/node/internal/tasks";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import { quotedList } from "@dekuper/tune/data";
import { type PredictionRows, predictTaskOf, writePredictionRows } from "@dekuper/tune/recipes";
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

type ValueFlag = "text" | "prompt" | "messages" | "sheet" | "encoding" | "systemMessage" | "maxTokens";

interface PredictFlags extends RunFlags, Readonly<Partial<Record<ValueFlag, string>>> {
  readonly skipBadRows?: boolean;
}

async function sourceAt(path: string): Promise<Parameters<typeof writePredictionRows>[0]> {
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

/** The reader's own hint has the flags of `dekuper tune`. */
function explainColumns(error: unknown, isChat: boolean): never {
  if (!isDekuperError(error) || error.details.fault !== "columns") throw error;
  throw new DekuperError(error.code, error.message, {
    details: error.details,
    hint: `Name the column with the model's input: ${isChat ? "--prompt COLUMN, or --messages COLUMN" : "--text COLUMN"}.`,
  });
}

function describeRows(out: Terminal, { rows, format, example, added }: PredictionRows): string {
  const lines =
    "text" in example ? [example.text] : example.messages.map(({ role, content }) => `${role}: ${content}`);
  return formatFields(
    [
      ["data", `${plural(rows, "row")} (${format})`],
      ["first", lines.map((line) => fitted(line, EXAMPLE_WIDTH)).join("\n")],
      ["adds", quotedList(added)],
    ],
    undefined,
    (name) => out.paintNote("gray", name),
  ).join("\n");
}

/** `dekuper predict RUN FILE`: labels or answers a file's rows with the model that a run has tuned. */
export const predict: Handler<PredictFlags> = async (context, [name = "", path = ""], flags) => {
  const { out, progress, env, signal } = context;
  const { text, prompt, messages, sheet, encoding, skipBadRows, systemMessage, maxTokens } = flags;
  const source = await sourceAt(path).catch(explainUnreadable);
  const tuned = await findTunedRun(context, name, systemMessage);
  const isChat = tuned.kind === "chat";
  // Either flag names the one column of a model's input.
  const columns = isChat ? { prompt: prompt ?? text, messages } : { text: text ?? prompt };
  if (messages !== undefined && !isChat)
    throw new DekuperError("USAGE", `--messages goes with a chat model, and ${tuned.typed} is none.`);
  const own = { "skip-bad-rows": skipBadRows, "system-message": systemMessage, "max-tokens": maxTokens };
  return launch(context, flags, {
    taskPath: `${resolve(path)}.predict.task.yaml`,
    words: ["predict", tuned.typed, path],
    own: { text, prompt, messages, sheet, encoding, ...own },
    prepare: async (append) => {
      const onProgress = (count: number): void =>
        progress.step("reading the data", `${formatCount(count)} rows`, { mayBeLong: true });
      const options = { columns, sheet, encoding, skipBadRows, append, onProgress, signal };
      const rows = await writePredictionRows(source, tuned, options)
        .catch((error: unknown) => explainColumns(error, isChat))
        .catch(explainUnreadable)
        .finally(() => progress.clear());
      out.note(describeRows(out, rows));
      for (const warning of rows.warnings) out.warn(warning);
      out.note("");
      return predictTaskOf(tuned, { rows, maxTokens, indexHosts: await indexHostsOf(env) });
    },
  });
};
