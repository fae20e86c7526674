import { createInterface, type Interface } from "node:readline/promises";
import { Writable } from "node:stream";
import { DekuperError } from "@dekuper/protocol";
import type { Terminal } from "./terminal.ts";

/** The columns that a question leaves free for a short answer. */
const ANSWER_COLUMNS = " yes".length;

/** Asks a yes-or-no question, and throws unless the user agrees. Without a terminal, `--yes` is required. */
export async function confirm(
  out: Terminal,
  question: string,
  yes: boolean,
  signal: AbortSignal,
): Promise<void> {
  if (yes) return;
  if (!out.isInteractive) {
    throw new DekuperError(
      "USAGE",
      "This command needs a confirmation, but there is no terminal to ask on.",
      {
        hint: "Add --yes to confirm.",
      },
    );
  }
  if (await askYesOrNo(out, question, signal)) return;
  throw new DekuperError("NOT_ALLOWED", "You did not confirm, so nothing was done.", {
    hint: "To continue, run the command again and answer y.",
  });
}

/** Asks a question whose default answer is no. */
export async function askYesOrNo(out: Terminal, question: string, signal: AbortSignal): Promise<boolean> {
  return /^y(es)?$/i.test(await askText(out, question, signal, "[y/N]"));
}

/** Prompts for a line of text. Returns an empty string if the user presses Ctrl-D. */
export async function askText(
  out: Terminal,
  question: string,
  signal: AbortSignal,
  choices?: string,
): Promise<string> {
  const { stdin, stderr } = out.streams;
  // A no-break space keeps the choices on the line of the question's last word.
  const text = choices === undefined ? question : `${question}\u00a0${out.paintNote("gray", choices)}`;
  const lines = out.noteLines(text, ANSWER_COLUMNS);
  const last = lines.pop()?.replaceAll("\u00a0", " ");
  for (const line of lines) stderr.write(`${line}\n`);
  const prompt = createInterface({ input: stdin, output: stderr });
  return (await readPromptLine(out, prompt, `${last} `, signal)).trim();
}

/** Asks for a password without showing it. */
export async function askPassword(out: Terminal, question: string, signal: AbortSignal): Promise<string> {
  if (!out.isInteractive) {
    throw new DekuperError(
      "KEYSTORE_INVALID",
      "The keystore needs a password, but there is no terminal to ask on.",
      {
        hint: "Set DEKUPER_PASSWORD_FILE.",
      },
    );
  }
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() });
  const prompt = createInterface({ input: out.streams.stdin, output: silent, terminal: true });
  out.streams.stderr.write(`${out.printable(question, out.streams.stderr)} `);
  const password = await readPromptLine(out, prompt, "", signal);
  out.streams.stderr.write("\n");
  return password;
}

/** Reads a line. Forwards Ctrl-C to the process, because readline would catch it. Returns "" after Ctrl-D. */
async function readPromptLine(
  out: Terminal,
  prompt: Interface,
  question: string,
  signal: AbortSignal,
): Promise<string> {
  prompt.on("SIGINT", () => process.kill(process.pid, "SIGINT"));
  try {
    return await prompt.question(question, { signal });
  } catch (error) {
    out.streams.stderr.write("\n"); // end the prompt's line, since the user did not press Enter
    if (signal.aborted) throw error;
    return "";
  } finally {
    prompt.close();
  }
}
