import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { describe, it, type TestContext } from "node:test";
import { stripVTControlCharacters } from "node:util";
import { terminalProgress } from "../src/progress.ts";

/** Returns what is printed for an activity in each of 30 seconds, and then the end of the step. */
function printed(t: TestContext, terminal: object, activity: string): string {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  t.mock.property(process, "env", { TERM: "xterm" });
  const stream = Object.assign(new PassThrough(), terminal);
  const progress = terminalProgress(stream as unknown as NodeJS.WriteStream);
  while (now < 30_000) {
    now += 1000;
    progress.activity(activity);
  }
  progress.done("ready");
  return stripVTControlCharacters(`${stream.read(stream.readableLength)}`);
}

describe("the progress of a long step", () => {
  it("redraws one line on a terminal, however long or broken its text is", (t) => {
    const lines = printed(t, { isTTY: true, columns: 80 }, `first\nsecond ${"x".repeat(80)}`).split("\r");
    assert.equal(lines.pop(), "  30.0s ✓ ready\n");
    assert.equal(lines.length, 30);
    for (const line of lines) assert.match(line, /^.{6}s … first second x{55}…$/);
  });

  it("is a plain line every 15 seconds in a pipe", (t) => {
    assert.equal(printed(t, {}, "working"), "  15.0s … working\n  30.0s … working\n  30.0s ✓ ready\n");
  });
});
