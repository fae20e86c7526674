import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RunReader } from "../../../packages/client/src/run/read/reader.ts";
import { readLogTail } from "../../src/runs/log-tail.ts";

/** Returns the tails of two workers that both write `log` after a gap, and then `later` to a follower. */
async function tailsOf(log: string, lines: number, chunkBytes: number, later = ""): Promise<string[]> {
  const read: RunReader["logs"] = async ({ follow }, onEvent) => {
    const bytes = Buffer.from(follow ? log + later : log);
    for (const rank of [0, 1]) await onEvent({ kind: "gap", rank, bytes: 7 });
    for (let offset = 0; offset < bytes.length; offset += chunkBytes)
      for (const rank of [0, 1])
        await onEvent({ kind: "log", rank, offset, bytes: bytes.subarray(offset, offset + chunkBytes) });
  };
  const tails = ["", ""];
  await readLogTail(read, lines, { follow: later !== "" }, (event) => {
    tails[event.rank] += event.kind === "gap" ? "[gap]" : `${event.bytes}`;
  });
  return tails;
}

describe("logs --tail", () => {
  it("prints each worker's last lines and then what follows, however the log is split", async () => {
    for (const [log, lines, tail] of [
      ["one\ntwo\nthree\n", 2, "two\nthree\n"],
      ["one\n\nthr", 2, "\nthr"],
      ["one\n", 5, "[gap]one\n"],
      ["one\ntw", 0, ""],
    ] as const)
      for (const chunkBytes of [1, 3, 100])
        for (const later of ["", "more\n"])
          assert.deepEqual(await tailsOf(log, lines, chunkBytes, later), [tail + later, tail + later]);
  });
});
