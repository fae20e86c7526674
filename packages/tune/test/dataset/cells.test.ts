import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { cellText, type ReadOptions } from "../../src/dataset/fields.ts";
import { objectionTo } from "../../src/dataset/objections.ts";
import { type DataFile, openRecords } from "../../src/dataset/records.ts";
import { check, file, times } from "./checked.ts";
import { all, fixture, workbookOf } from "./tables.ts";

async function rowsIn(source: DataFile, options?: ReadOptions): Promise<string[][]> {
  const records = await all(await openRecords(source, options));
  return records.map((record) => ("fields" in record ? Object.values(record.fields).map(cellText) : []));
}

const TICKETS = times(10_000, (n) => [`Ticket ${n}`, n % 2 ? "good" : "bad"]);

for (const writer of ["openpyxl", "xlsxwriter", "libreoffice"])
  describe(`a workbook from ${writer}`, () => {
    const source = fixture(`${writer}.xlsx`);

    it("gives all rows of a large sheet", async () =>
      assert.deepEqual(await rowsIn(source, { sheet: "Tickets" }), TICKETS));

    it("gives dates, times and codes as they are shown", async () =>
      assert.deepEqual((await rowsIn(source, { sheet: "Formats", format: "table" })).flat(), [
        ...["01.02.2024", "2024-02-01 09:30", "09:30", "30:00:00", "12.5%", "12.5%"],
        ...["007", "Yes", "0.3", "TRUE"],
      ]));

    it("fills merged labels, and names hidden rows and formulas without a value", async () => {
      const { train, test, badRows } = await check(source, { sheet: "Traps" });
      const isCalculated = writer === "libreoffice";
      assert.deepEqual([...train, ...test].map(({ text, label }) => `${text.at(-1)} ${label}`).sort(), [
        ...["0 bad", "1 bad", "2 bad"],
        ...(isCalculated ? ["4 good"] : []),
        "6 good",
      ]);
      assert.deepEqual(
        badRows.map(({ at, problem }) => `${at}: ${problem}`),
        [
          "row 5: it is hidden, as by a filter",
          ...(isCalculated
            ? ['row 7: the label is the spreadsheet error "#N/A"']
            : [6, 7].map((row) => `row ${row}: the label is a formula that was never calculated`)),
        ],
      );
    });
  });

describe("a sheet", () => {
  const text = (value: string): string => `<c t="inlineStr"><is><t>${value}</t></is></c>`;
  const row = (...cells: string[]): string => `<row>${cells.join("")}</row>`;
  const HEADER = row(text("text"), text("label"));
  const bookWith = (settings: string) => ({
    "xl/workbook.xml": `<workbook>${settings}<sheets><sheet name="A" r:id="a"/></sheets></workbook>`,
  });

  it("has dates and durations in formats that it only numbers, also if it counts from 1904", async () => {
    const styles = [27, 57, 55, 46, 17, 20].map((id) => `<xf numFmtId="${id}"/>`).join("");
    const cells = [43_861, 43_861, 0.5, 1.25, 43_861, 0.5].map(
      (value, style) => `<c s="${style}"><v>${value}</v></c>`,
    );
    const book = await workbookOf(row(...cells), {
      ...bookWith('<workbookPr date1904="1"/>'),
      "xl/styles.xml": `<styleSheet><cellXfs>${styles}</cellXfs></styleSheet>`,
    });
    assert.deepEqual(await rowsIn(file("a.xlsx", book), { format: "headerless" }), [
      ["2024-02-01", "2024-02-01", "12:00:00", "30:00:00", "2024-02-01", "12:00:00"],
    ]);
  });

  it("keeps a formula's 0 if its writer has calculated the column", async () => {
    const rows = [0, 1].map((value) => row(text("a"), `<c><f>C1</f><v>${value}</v></c>`));
    const book = await workbookOf(HEADER + rows.join(""), bookWith('<calcPr fullCalcOnLoad="1"/>'));
    assert.deepEqual((await check(file("a.xlsx", book))).manifest.labels, ["0", "1"]);
  });

  it("may have a header of two rows, and a note far down beside its table", async () => {
    const rows = times(600, (n) => row(text(`Ticket ${n}`), text("a"), n === 599 ? text("Look") : ""));
    const merges = '<mergeCell ref="A1:A2"/><mergeCell ref="B1:B2"/>';
    const book = await workbookOf(HEADER + row("<c/><c/>", text("unit")) + rows.join("") + merges);
    const data = await check(file("a.xlsx", book));
    assert.deepEqual([data.labels, data.rows.bad], [[{ label: "a", rows: 600 }], 0]);
    assert.equal((await rowsIn(file("a.xlsx", book), { everyRow: true })).length, 601);
  });

  it("has its hidden column named if the model learns from it", async () => {
    const book = await workbookOf(`<col min="2" max="2" hidden="1"/>${HEADER}${row(text("a"), text("b"))}`);
    assert.match(String((await check(file("a.xlsx", book))).warnings), /"label" is used, although/);
  });
});

describe("Parquet", () => {
  it("from pandas gives all rows of all groups", async () =>
    assert.deepEqual(await rowsIn(fixture("pandas.parquet")), TICKETS));

  it("from pyarrow has its floats, times and decimals as they were written", async () => {
    const [first, second] = await rowsIn(fixture("types.parquet"));
    assert.deepEqual(first, [
      ...["4.7", "0.1", "2024-02-01", "09:30:00", "09:30:00", "2024-02-01 09:30:00"],
      ...["2024-02-01 09:30:00.123456Z", "1969-12-31 23:59:59.5", "30:00:00", "-00:01:30"],
      ...["123456789012345678.91", "-0.50", '[{"score":4.7},null]', '{"a":0.1}'],
    ]);
    assert.equal(second?.join(""), "");
  });
});

describe("a text file", () => {
  const body = (line: (n: number) => string): string => times(20, line).join("\n");

  it("has a spreadsheet's errors named, in any language and any column that is used", async () => {
    const errors = ["a,#N/A", "a,#NV", "a,#¡DIV/0!", "a,#ЗНАЧ!", "a,Err:502", "#NAME?,b"];
    const good = body((n) => `Post ${n},${n % 2 ? "#fun" : "N/A"}`);
    const source = file(
      "a.csv",
      `text,label,note\n${`${errors.join("\n")}\n${good}`.replace(/$/gm, ",#REF!")}`,
    );
    const data = await check(source);
    assert.deepEqual([data.rows.bad, data.manifest.labels], [errors.length, ["#fun", "N/A"]]);
    assert.match(String(objectionTo(data)), /row 2: the label is the spreadsheet error "#N\/A"/);
    assert.equal((await check(source, { columns: { text: "{text} {note}" } })).labels.length, 0);
  });

  it("has one label where an accent is stored in two ways", async () => {
    const { labels } = await check(file("a.csv", "text,label\na,caf\u00e9\nb,cafe\u0301"));
    assert.deepEqual(labels, [{ label: "café", rows: 2 }]);
  });

  it("may have a last column without a name", async () => {
    const data = await check(
      file("a.csv", `text,label,\n${body((n) => `Post ${n},a,${n === 3 ? "check" : ""}`)}\na,b,c,d`),
    );
    assert.deepEqual(
      [data.unusedColumns, data.badRows],
      [["3"], [{ at: "row 22", problem: "it has 4 cells, but the header has 3" }]],
    );
  });

  it("does not pass for plain text if its labels are all missing", () =>
    assert.rejects(
      check(file("a.csv", `text,Team\n${body((n) => `Post ${n},`)}`)),
      /have nothing in "Team"/,
    ));

  it("keeps its separator, whatever marks a few of its texts have", async () => {
    const posts = (more: string): string => body((n) => `This is post ${n}${more}`);
    for (const [content, columns, last] of [
      [`Post\n${posts("")}\n"Yes, sir"\nYes; no`, ["Post"], ["Yes; no"]],
      [`Post\n${posts("")}\n"Yes; sir"\nYes, no`, ["Post"], ["Yes, no"]],
      [`text\n${posts("")}\nYes, no`, ["text"], ["Yes, no"]],
      [`text,Team\n${posts(",")}\nA; b,\nYes; no,`, ["text", "Team"], ["Yes; no", ""]],
    ] as const) {
      const source = file("a.csv", content);
      assert.deepEqual([(await openRecords(source)).columns, (await rowsIn(source)).at(-1)], [columns, last]);
    }
  });

  it("has no whole rows of a TSV joined, and says where it joins lines", async () => {
    const unquoted = file("a.tsv", 'text\tlabel\n"Great\ta\nbad\tb\n6"\tc');
    assert.deepEqual(await rowsIn(unquoted), [
      ['"Great', "a"],
      ["bad", "b"],
      ['6"', "c"],
    ]);
    const joined = await check(file("a.tsv", 'text\tlabel\n"Great\nbad"\tc'));
    assert.match(String(joined.warnings), /^Row 2 .* lines into one row/);
  });

  it("refuses a TSV of one column whose quotation marks may or may not join lines", async () => {
    const content = 'text\nfine\n"Great phone\nbad battery\nscreen is 6"\nlast';
    const [bad] = (await check(file("a.tsv", content))).badRows;
    assert.deepEqual(
      [bad?.at, bad?.problem],
      ["row 3", "quotation marks enclose 3 lines, which may be one row or 3"],
    );
    assert.deepEqual(await rowsIn(file("a.tsv", 'text\n"Great phone\nbad battery')), [
      ['"Great phone'],
      ["bad battery"],
    ]);
    assert.deepEqual((await rowsIn(file("a.csv", content)))[1], ["Great phone\nbad battery\nscreen is 6"]);
  });

  it("tells how it was written, and gives every row on request", async () => {
    const source = file("a.csv", "\ufeffJune\r\n\r\n text;label\r\na;b\r\n\r\n;\r\ntext;label\r\nc\r\n");
    const records = await openRecords(source, { everyRow: true });
    assert.deepEqual(
      (await all(records)).map(({ cells }) => cells),
      [["a", "b"], [""], ["", ""], ["text", "label"], ["c"]],
    );
    assert.deepEqual(records.text, { encoding: "utf-8", hasByteOrderMark: true, newline: "\r\n" });
    assert.deepEqual(records.table, { separator: ";", above: [["June"], [""]], header: [" text", "label"] });
  });
});
