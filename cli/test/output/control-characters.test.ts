import { deepEqual, doesNotMatch, equal, match } from "node:assert/strict";
import { PassThrough } from "node:stream";
import { describe, it } from "node:test";
import { DekuperError, toCsv } from "@dekuper/protocol";
import { printError } from "../../src/output/errors.ts";
import { createMergedLog } from "../../src/output/merged-log.ts";
import { createProgress } from "../../src/output/progress.ts";
import { printFields, printTable } from "../../src/output/table.ts";
import { type Streams, Terminal } from "../../src/output/terminal.ts";

const TEXT = "a\u001b[2J\u001b]52;c;x\u0007\u009b\r\u202eb";
const SHOWN = "a?[2J?]52;c;x????b";

function printedBy(print: (out: Terminal) => void, { json = false, isTTY = false } = {}): string {
  const stream = Object.assign(new PassThrough(), { isTTY, columns: 80, getColorDepth: () => 8 });
  print(new Terminal({ stdout: stream, stderr: stream } as unknown as Streams, json));
  return String(stream.read(stream.readableLength));
}

describe("a text with control characters", () => {
  const printers: Record<string, (out: Terminal) => void> = {
    "an error": (out) => printError(out, new DekuperError("USAGE", TEXT), false),
    "a hint": (out) => printError(out, new DekuperError("USAGE", "No.", { hint: TEXT }), false),
    "a detail": (out) => printError(out, new DekuperError("USAGE", "No.", { details: { a: TEXT } }), false),
    "a warning": (out) => out.warn(TEXT),
    "a paragraph": (out) => out.paragraph(TEXT, "red"),
    "a next step": (out) => out.next(TEXT),
    "a step": (out) => createProgress(out).fail(TEXT),
    "a table": (out) => printTable(out, [{ title: "A" }], [[TEXT]]),
    "a field": (out) => printFields(out, [["a", TEXT]]),
  };
  for (const [name, print] of Object.entries(printers))
    it(`shows them as question marks in ${name}`, () => {
      for (const isTTY of [false, true]) equal(printedBy(print, { isTTY }).split(SHOWN).length, 2);
    });

  it("keeps a table's columns aligned", () => {
    const table = printedBy((out) => printTable(out, [{ title: "A" }, { title: "B" }], [["\u001b[2J", "b"]]));
    equal(table, "A     B\n?[2J  b\n");
  });

  it("cannot hide text, and has no colours in a pipe", () => {
    match(
      printedBy((out) => out.line("\u001b[8m"), { isTTY: true }),
      /^\?\[8m/,
    );
    equal(
      printedBy((out) => out.line("\u001b[31m")),
      "?[31m\n",
    );
  });

  it("is whole in JSON, and harmless in CSV", () => {
    const json = printedBy((out) => out.line(JSON.stringify([TEXT])), { json: true });
    doesNotMatch(json.trim(), /[\p{Cc}\p{Bidi_Control}]/u);
    deepEqual(JSON.parse(json), [TEXT]);
    equal(toCsv([[TEXT, "x\r\ny"]]), `${SHOWN},"x\r\ny"\r\n`);
  });

  it("is unchanged in a log that is piped", () => {
    const log = "\u001b[35mloss\u001b[0m\n";
    equal(
      printedBy((out) => createMergedLog(out, 1).write(0, Buffer.from(log))),
      log,
    );
  });
});
