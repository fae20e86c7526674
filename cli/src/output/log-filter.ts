import { StringDecoder } from "node:string_decoder";
import type { Terminal } from "./terminal.ts";

const ESCAPE = "\u001b";
/** Matches the escape sequences for colours and cursor movement, which progress bars need. */
const HARMLESS = String.raw`${ESCAPE}\[[\d;]*[A-HJKm]`;
/** Matches all other escape sequences, which could write to the clipboard or make the terminal type into the user's shell. */
const OTHERS = String.raw`${ESCAPE}\[[0-?]*[ -/]*[@-~]|${ESCAPE}[\]PX^_][^\x07${ESCAPE}]*(?:\x07|${ESCAPE}\\)?`;
const CONTROLS = String.raw`(?![\b\t\n\r])\p{Cc}`;
const SEQUENCES = new RegExp(`(${HARMLESS})|${OTHERS}|${CONTROLS}`, "gu");
/** Matches an incomplete escape sequence at the end of a chunk, which the next chunk may finish. */
const BEGUN = new RegExp(
  String.raw`${ESCAPE}(?:\[[0-?]{0,64}[ -/]{0,8}|[\]PX^_][^\x07${ESCAPE}]{0,4096}${ESCAPE}?)?$`,
  "u",
);

/**
 * Removes dangerous escape sequences from workers' logs, because a provider can write anything there. Leaves
 * logs unchanged if stdout is not a terminal.
 */
export function logFilter(out: Terminal): (rank: number, bytes: Uint8Array) => Uint8Array {
  if (out.columns === undefined) return (_, bytes) => bytes;
  const writers = new Map<number, { readonly decoder: StringDecoder; begun: string }>();
  return (rank, bytes) => {
    const writer = writers.get(rank) ?? { decoder: new StringDecoder("utf8"), begun: "" };
    writers.set(rank, writer);
    const text = writer.begun + writer.decoder.write(bytes);
    writer.begun = BEGUN.exec(text)?.[0] ?? "";
    return Buffer.from(text.slice(0, text.length - writer.begun.length).replace(SEQUENCES, "$1"));
  };
}
