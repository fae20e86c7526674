import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { describe, it } from "node:test";
import { createLogSanitizer } from "../../src/output/log-filter.ts";
import { type Streams, Terminal } from "../../src/output/terminal.ts";

/** What is shown of a log that comes in these pieces. */
function shownOf(pieces: readonly (string | Uint8Array)[], isTTY = true): string {
  const stdout = Object.assign(new PassThrough(), { isTTY, columns: 80 });
  const filter = createLogSanitizer(
    new Terminal({ stdout, stderr: stdout, stdin: stdout } as unknown as Streams, false),
  );
  return Buffer.concat(pieces.map((piece) => filter(0, Buffer.from(piece)))).toString();
}

describe("a log on a terminal", () => {
  it("keeps its colours and progress bars", () => {
    const log = "\u001b[1;32mepoch 1\u001b[0m ü\r\u001b[K\t50%|█\b\u001b[2A\n";
    assert.equal(shownOf([log]), log);
    assert.equal(shownOf([...Buffer.from(log)].map((byte) => Uint8Array.of(byte))), log);
  });

  it("does not change clipboard, title or keyboard, also in pieces", () => {
    for (const sequence of [
      "\u001b]52;c;cm0gLXJmIH4=\u0007", // fills the clipboard
      "\u001b]0;title\u001b\\",
      "\u001b[21t", // types the title
      "\u001b[6n", // types where the cursor is
      "\u001b[?1003h", // types where the mouse is
      "\u001bP$qm\u001b\\",
      "\u001bc",
      "\u009b6n",
      "\u0005",
      "\u000e",
    ]) {
      const log = `a${sequence}b`;
      const name = JSON.stringify(sequence);
      for (const pieces of [[log], [...log]]) assert.match(shownOf(pieces), /^a[\\c6n]*b$/, name);
      assert.doesNotMatch(shownOf([...log]), /\p{Cc}/u, name);
      assert.equal(shownOf([log], false), log);
    }
  });
});
