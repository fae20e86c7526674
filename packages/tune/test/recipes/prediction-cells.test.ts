/** Every cell of a file comes back from a prediction as it was, and only a formula gets an apostrophe. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import Papa from "papaparse";
import type { PredictionOptions, PredictionSource } from "../../src/recipes/prediction-rows.ts";
import { file } from "../dataset/checked.ts";
import { type FormattedCell, formattedWorkbookOf } from "../dataset/tables.ts";
import { stage, tunedWith } from "./tuned-runs.ts";

const RUNS = process.env.DEKUPER_TEST_FULL ? { numRuns: 300 } : { numRuns: 8, seed: 1 };
const ADDED = 3;
const tuned = tunedWith("labelled-text", { input: { columns: { text: "Message" } } });

/** Returns the user's cells as both result files have them, and the text that the model got for each row. */
async function roundTrip(
  source: PredictionSource,
  delimiter = ",",
  options: Partial<PredictionOptions> = {},
) {
  const { predict, inputs } = await stage(tuned, source, { ...options, runnersUp: 0 });
  const { csv, records } = predict();
  const { data } = Papa.parse<string[]>(csv.slice(1, -2), { delimiter, newline: "\r\n" });
  return {
    table: data.map((row) => row.slice(0, -ADDED)),
    records: records.map((record) => Object.values(record).slice(0, -ADDED - 1)),
    texts: inputs.map((input) => input?.text),
  };
}

const PHONES = [
  ...["+1 (555) 010-9999", "+49-170-1234567", "+49(0)30/123456", "+33 6 12 34 56 78"],
  ...["+1.555.010.9999", "+1 555-010-9999 ext. 12"],
];
const AMOUNTS = [
  ...["-12,50", "-$1,234.50", "-12.50 CHF", "-CHF 12.50", "-R$ 12,50", "-5 °C", "-3 km/h", "+5%", "-1e-5"],
  ...["-00:01:30", "-1 1/2", "+1 great product", "-"],
];

describe("a generated table comes back cell for cell", () => {
  const PARTS = [
    "Müller",
    "a b",
    " ",
    ",",
    ";",
    '"',
    "'",
    "\n",
    "\r\n",
    "\r",
    "007",
    "1.10",
    "NULL",
    "1/2/24",
  ];
  const text = fc.array(fc.constantFrom(...PARTS), { maxLength: 5 }).map((parts) => parts.join(""));
  const cell = fc.oneof(text, fc.constantFrom(...PHONES, ...AMOUNTS, "", ""));
  const saving = fc.record({
    rows: fc.array(fc.tuple(cell, text, cell, cell), { minLength: 10, maxLength: 30 }),
    delimiter: fc.constantFrom(",", ";", "|"),
    newline: fc.constantFrom("\n", "\r\n", "\r"),
    encoding: fc.constantFrom("utf8", "utf16le", "latin1"),
    omitsEmptyEnds: fc.boolean(),
  });

  it("from CSV, whatever its separator, line ending and encoding, also if rows omit their empty ends", () =>
    fc.assert(
      fc.asyncProperty(saving, async ({ rows: given, delimiter, newline, encoding, omitsEmptyEnds }) => {
        const rows = given.map(([id, message, ...rest]) => [id, `Hi${message}`, ...rest]);
        const table = [["No", "Message", "Phone", " Note"], ...rows];
        const written = table.map((row) =>
          omitsEmptyEnds ? row.slice(0, row.findLastIndex(Boolean) + 1) : row,
        );
        const csv = (encoding === "utf16le" ? "\ufeff" : "") + Papa.unparse(written, { delimiter, newline });
        const got = await roundTrip(file("a.csv", Buffer.from(csv, encoding)), delimiter, {
          encoding: encoding === "latin1" ? "windows-1252" : undefined,
        });
        assert.deepEqual([got.table, got.records], [table, rows]);
        assert.ok(got.texts.every((input) => /^Hi[^\r]*$/.test(input)));
      }),
      RUNS,
    ));

  const grouped = (value: number): string => value.toLocaleString("en", { minimumFractionDigits: 2 });
  const dayOf = (value: number): string =>
    new Date(Date.UTC(1899, 11, 30 + value)).toISOString().slice(0, 10);
  const amounts = fc.integer({ min: 1, max: 1e9 }).map((cents) => cents / 100);
  const days = fc.integer({ min: 20_000, max: 60_000 });
  /** Each format with its values, and with what a spreadsheet shows for them. A number names a built-in format. */
  const FORMATS: readonly (readonly [string | number, fc.Arbitrary<number>, (value: number) => string])[] = [
    ['#,##0.00 "€"', amounts, (value) => `${grouped(value)} €`],
    ['"$"#,##0.00', amounts.map((value) => -value), (value) => `-$${grouped(-value)}`],
    ["#,##0.00\\ [$CHF]", amounts.map((value) => -value), (value) => `${grouped(value)} CHF`],
    [
      '_("$"* #,##0.00_);_("$"* \\(#,##0.00\\);_("$"* "-"??_);_(@_)',
      amounts,
      (value) => `$${grouped(value)}`,
    ],
    ["#,##0.00\\ [$€-407]", amounts, (value) => `${grouped(value)} €`],
    ['0.00" kg"', amounts, (value) => `${value.toFixed(2)} kg`],
    [2, amounts, (value) => value.toFixed(2)],
    [40, amounts.map((value) => -value), (value) => `(${grouped(-value)})`],
    [10, fc.nat(100).map((value) => value / 100), (value) => `${Math.round(100 * value)}.00%`],
    ["00000", fc.nat(99_999), (value) => String(value).padStart(5, "0")],
    ["dd.mm.yyyy", days, (value) => dayOf(value).split("-").reverse().join(".")],
    [14, days, dayOf],
    [0, amounts, String],
  ];
  const formatted = fc.oneof(
    ...FORMATS.map(([format, values, show]) =>
      values.map((value) => ({ value, format, shown: show(value) })),
    ),
  );

  it("from a workbook, as its sheet shows it", () =>
    fc.assert(
      fc.asyncProperty(fc.array(formatted, { minLength: 20, maxLength: 40 }), async (cells) => {
        const book = await formattedWorkbookOf([["Message", "Value"], ...cells.map((one) => ["Hi", one])]);
        const { table, records } = await roundTrip(file("a.xlsx", book));
        const rows = cells.map(({ shown }) => ["Hi", shown]);
        assert.deepEqual([table.slice(1), records], [rows, rows]);
      }),
      RUNS,
    ));
});

it("a workbook's format frames a text and rounds a number, but hides no value and changes no input", async () => {
  const cells: FormattedCell[] = [
    { value: " 7a", format: '"No. "@' },
    { value: 12.345, format: "0.0 €" },
    { value: 12.5, format: ";;;" },
    { value: 12.5, format: "[invalid" },
  ];
  const book = await formattedWorkbookOf([["Message"], ...cells.map((cell) => [cell])]);
  const { table, texts } = await roundTrip(file("a.xlsx", book));
  assert.deepEqual(table.flat(), ["Message", "No.  7a", "12.3 €", "12.5", "12.5"]);
  assert.deepEqual(texts, ["7a", "12.345", "12.5", "12.5"]);
});

it("phone numbers and amounts stay as they are, and whatever names a function, a cell or a link is disarmed", async () => {
  const plain = [...PHONES, ...AMOUNTS, "Call me\n+49(0)30 123456"];
  const formulas = [
    ...["=1", "+2+3", "-2+3", "-A1", "-A$1", "-1/A1", "-1 A1", "-SUM(1)", "@SUM(1)", "-1*LOG10(2)"],
    ...["+15550109999+SUM(1)", "+1 (555) 010-9999-A1", "-2 cmd|x!A0", "- a name"],
  ];
  const rows = [...plain, ...formulas].map((cell) => ["Hi", cell]);
  const { table } = await roundTrip(file("a.csv", Papa.unparse([["Message", "Cell"], ...rows])));
  assert.deepEqual(
    table.slice(1).map(([, cell]) => cell),
    [...plain, ...formulas.map((cell) => `'${cell}`)],
  );
});
