import { StringDecoder } from "node:string_decoder";
import type { Terminal } from "./terminal.ts";

const ESCAPE = "\u001b";
/** Matches the escape sequences for colours and cursor movement, which progress bars need. */
const SAFE_ESCAPES = String.raw`${ESCAPE}\[[\d;]*[A-HJKm]`;
/** Matches all other escape sequences, which could write to the clipboard or make the terminal type into the user's shell. */
const UNSAFE_ESCAPES = String.raw`${ESCAPE}\[[0-?]*[ -/]*[@-~]|${ESCAPE}[\]PX^_][^\x07${ESCAPE}]*(?:\x07|${ESCAPE}\\)?`;
const CONTROL_CHARACTERS = String.raw`(?![\b\t\n\r])\p{Cc}`;
const ESCAPE_FILTER_PATTERN = new RegExp(`(${SAFE_ESCAPES})|${UNSAFE_ESCAPES}|${CONTROL_CHARACTERS}`, "gu");
/** Matches an incomplete escape sequence at the end of a chunk, which the next chunk may finish. */
const INCOMPLETE_ESCAPE = new RegExp(
  String.raw`${ESCAPE}(?:\[[0-?]{0,64}[ -/]{0,8}|[\]PX^_][^\x07${ESCAPE}]{0,4096}${ESCAPE}?)?$`,
  "u",
);

/**
 * Removes dangerous escape sequences from workers' logs, because a provider can write anything there. Leaves
 * logs unchanged if stdout is not a terminal.
 */
export function createLogSanitizer(out: Terminal): (rank: number, bytes: Uint8Array) => Uint8Array {
  if (out.columns === undefined) return (_, bytes) => bytes;
  const writers = new Map<number, { readonly decoder: StringDecoder; begun: string }>();
  return (rank, bytes) => {
    const writer = writers.get(rank) ?? { decoder: new StringDecoder("utf8"), begun: "" };
    writers.set(rank, writer);
    const text = writer.begun + writer.decoder.write(bytes);
    writer.begun = INCOMPLETE_ESCAPE.exec(text)?.[0] ?? "";
    return Buffer.from(text.slice(0, text.length - writer.begun.length).replace(ESCAPE_FILTER_PATTERN, "$1"));
  };
}
