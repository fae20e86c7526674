import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { openRecords } from "../../src/dataset/records.ts";
import { check } from "./checked.ts";
import { all, tables, WRITERS } from "./tables.ts";

const RUNS = process.env.DEKUPER_TEST_FULL ? { numRuns: 1_000 } : { numRuns: 25, seed: 1 };

describe("a generated table gives the same rows, for reading and for training,", () => {
  for (const [format, write] of Object.entries(WRITERS))
    it(`as ${format}`, () =>
      fc.assert(
        fc.asyncProperty(tables, async (table) => {
          const { header, rows } = table;
          const source = await write(table);
          const records = await openRecords(source, { everyRow: true });
          const read = (await all(records)).map((record) =>
            "fields" in record ? header.map((name) => record.fields[name]) : record,
          );
          assert.deepEqual(
            [records.columns, read],
            [header, rows].map((part) => structuredClone(part)),
          );

          const { train, test } = await check(source, { combinesLabels: true });
          const pairs = rows.map((row) => ["text", "label"].map((name) => row[header.indexOf(name)]?.trim()));
          assert.deepEqual(
            [...train, ...test].map(({ text, label }) => JSON.stringify([text, label])).sort(),
            pairs.flatMap((pair) => (pair.every(Boolean) ? JSON.stringify(pair) : [])).sort(),
          );
        }),
        RUNS,
      ));
});
