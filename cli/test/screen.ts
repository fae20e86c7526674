import { PassThrough } from "node:stream";
import { stripVTControlCharacters } from "node:util";
import { CommandContext } from "../src/context/context.ts";
import { runtimeOf } from "../src/context/handler.ts";
import type { Streams } from "../src/output/terminal.ts";

/** Returns a command's context on an 80x24 terminal whose user gives `answer` to each yes-or-no question. */
export function onScreen({ options = {}, env = {}, answer = "n", isTTY = true } = {}) {
  const screen = Object.assign(new PassThrough(), { isTTY, columns: 80, rows: 24 });
  const keyboard = Object.assign(new PassThrough(), { isTTY });
  let written = "";
  screen.write = (text: string): boolean => {
    written += text;
    if (text.includes("[y/N]")) setImmediate(() => keyboard.write(`${answer}\n`));
    return true;
  };
  const streams = { stdout: screen, stderr: screen, stdin: keyboard } as unknown as Streams;
  const context = new CommandContext(options, runtimeOf(new AbortController().signal, streams, env));
  const seen = (): string => stripVTControlCharacters(written).replaceAll("\r\n", "\n");
  return { context, out: context.out, seen };
}

export const overlongLines = (text: string): string[] =>
  text.split(/[\r\n]/).filter((line) => line.length > 80);
