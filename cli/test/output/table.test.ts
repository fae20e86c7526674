import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { abbreviate } from "../../src/commands/runs/sweep-table.ts";
import { type Column, printTable } from "../../src/output/table.ts";
import { displayWidth } from "../../src/output/width.ts";
import { onScreen } from "../screen.ts";

function printed(columns: Column[], rows: string[][], { isTTY = true, isVerbose = false } = {}): string[] {
  const { out, seen } = onScreen({ isTTY });
  out.isVerbose = isVerbose;
  out.printable = (text) => text; // so that colours stay, whatever the variables say
  printTable(out, columns, rows);
  return seen().split("\n").slice(0, -1);
}

const RUNS: Column[] = [{ title: "RUN" }, { title: "STATE" }, { title: "COST", right: true }];
const HASH = `0x${"ab".repeat(32)}`;

describe("on a terminal of 80 columns", () => {
  const word = fc.oneof(
    fc.stringMatching(/^[a-z0-9./-]{1,12}$/),
    fc.constantFrom(
      HASH,
      "東京大阪京都".repeat(4),
      "😀👍🏽",
      "\u001b[32msucceeded\u001b[39m",
      "name-".repeat(13),
    ),
  );
  const column = fc.record(
    {
      title: fc.constantFrom("", "ID", "PER MACHINE", "学習率"),
      right: fc.boolean(),
      wraps: fc.boolean(),
      spare: fc.nat(3),
    },
    { requiredKeys: ["title"] },
  );
  const tables = fc.array(column, { minLength: 1, maxLength: 14 }).chain((columns) => {
    const cells = columns.map(({ right }) =>
      fc.array(word, { maxLength: right ? 1 : 6 }).map((words) => words.join(" ")),
    );
    return fc.tuple(fc.constant(columns), fc.array(fc.tuple(...cells), { maxLength: 3 }), fc.boolean());
  });

  it("any table fits, and shows each word whole unless its column is optional", async () => {
    const check = ([columns, rows, isVerbose]: [Column[], string[][], boolean]): void => {
      const lines = printed(columns, rows, { isVerbose });
      for (const line of lines) assert.ok(displayWidth(line) <= 80, line);
      const seen = new Set(lines.join(" ").split(" "));
      for (const row of rows)
        for (const [at, cell] of row.entries())
          if (cell && (isVerbose || columns[at]?.spare === undefined))
            for (const one of cell.split(" ")) assert.ok(seen.has(one) || seen.has(one.slice(5, -5)), one);
    };
    await fc.assert(fc.property(tables, check), { seed: 1, numRuns: 150 });
  });

  it("a long name gets a line of its own, and costs the other rows no column", () => {
    const name = "long-".repeat(14);
    const rows = [name, "short"].map((run) => [run, "running", "0.02 dUSD", "16s"]);
    assert.deepEqual(printed([...RUNS, { title: "AGE", spare: 1 }], rows), [
      "RUN    STATE         COST  AGE",
      name,
      "       running  0.02 dUSD  16s",
      "short  running  0.02 dUSD  16s",
    ]);
  });

  it("a hash that has no room in its column follows its row", () => {
    assert.deepEqual(printed([...RUNS, { title: "HASH" }], [["a", "ended", "0.02 dUSD", HASH]]), [
      "RUN  STATE       COST  HASH",
      "a    ended  0.02 dUSD",
      `  HASH ${HASH}`,
    ]);
  });

  it("prose is wrapped in any column, before an optional one is hidden", () => {
    const columns = [
      { title: "WHAT", wraps: true },
      { title: "FOR", spare: 1 },
    ];
    assert.deepEqual(printed(columns, [["word ".repeat(17).trim(), "5m"]]), [
      `${"WHAT".padEnd(75)}  FOR`,
      `${"word ".repeat(15)}  5m`,
      "word word",
    ]);
  });
});

it("a pipe gets every column, and one line for each row", () => {
  const lines = printed([...RUNS, { title: "HASH", spare: 1 }], [["a", "ended", "1", HASH]], {
    isTTY: false,
  });
  assert.deepEqual(lines, ["RUN  STATE  COST  HASH", `a    ended     1  ${HASH}`]);
});

it("an abbreviated value counts wide characters twice", () => {
  assert.deepEqual(
    [abbreviate("東京大阪京都名古屋", 9), abbreviate("abcdefghijkl", 9)],
    ["東京…古屋", "abcd…ijkl"],
  );
});
