import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { checkData, type DataOptions } from "../../src/dataset/check.ts";
import { objectionTo } from "../../src/dataset/objections.ts";
import type { DataSource } from "../../src/dataset/parts.ts";
import { check, file, folder, jsonl, PNG, times } from "./checked.ts";

describe("a table", () => {
  const rows = [
    ["007", "NA"],
    ["=1+1", "1.0"],
    ['Grüße, "€"; a|b\n\nend', "null"],
    ...times(20, (n) => [`row ${n}`, n % 2 ? "NA" : "1.0"]),
  ];
  const table = (separator: string, header = ["text", "label"]): string =>
    [header, ...rows]
      .map(
        (cells) =>
          `${cells.map((cell) => (cell.includes('"') ? `"${cell.replaceAll('"', '""')}"` : cell)).join(separator)}\n`,
      )
      .join("");
  const clean = table(",");
  const western = Buffer.from(clean.replace("€", "\x80"), "latin1");

  it("reaches the pod with each row once, and each cell as text", async () => {
    const { train, test, rows: counts } = await check(file("a.csv", clean));
    assert.deepEqual([...train, ...test].map(({ text, label }) => [text, label]).sort(), rows.toSorted());
    assert.deepEqual(counts, { training: train.length, heldOut: test.length, bad: 0 });
  });

  const variants: Record<string, [DataSource, DataOptions?]> = {
    semicolons: [file("a.csv", `sep=;\n${table(";")}`)],
    tabs: [file("a.tsv", table("\t"))],
    "Excel's Unicode text": [file("a.txt", Buffer.from(`\ufeff${table("\t")}`, "utf16le"))],
    "a byte order mark and CRLF": [file("A.CSV", `\ufeff${clean.replaceAll("\n", "\r\n")}`)],
    "a named encoding": [file("a.csv", western), { encoding: "windows-1252" }],
    "big-endian UTF-16": [file("a.csv", Buffer.from(`\ufeff${clean}`, "utf16le").swap16())],
    "named UTF-16 without a mark": [file("a.csv", Buffer.from(clean, "utf16le")), { encoding: "utf-16le" }],
    "another letter case": [file("a.csv", table(",", ["TEXT", " Label "]))],
    "a title and empty rows": [
      file("a.csv", `Text,\nExported,today\n\n${clean.replace("row 3", ",\n\nrow 3")}`),
    ],
    "a title in a .txt file": [file("a.txt", `Tickets\n\n${table("\t")}`)],
    "a repeated header": [file("a.csv", clean.replace("row 3", "text,label\nrow 3"))],
    "chosen columns": [
      file("a.csv", table(";", ["Betreff", "Team"])),
      { columns: { text: "betreff", label: "Team" } },
    ],
    "a stream of single bytes": [
      {
        name: "a.csv",
        content: ReadableStream.from([...Buffer.from(clean)].map((byte) => Uint8Array.of(byte))),
      },
    ],
  };
  for (const [name, variant] of Object.entries(variants))
    it(`gives the same rows with ${name}`, async () => {
      const [got, wanted] = [await check(...variant), await check(file("a.csv", clean))];
      assert.deepEqual(
        [got.train, got.test, got.rows, got.digest],
        [wanted.train, wanted.test, wanted.rows, wanted.digest],
      );
    });

  it("has its bad rows named as a spreadsheet numbers them, and a stray quote spoils no other row", async () => {
    const data = await check(
      file("a.csv", `${clean}a,\na,b,c\n"open,NA\nfine,NA\n"also fine",NA\n"open,NA\nlast,NA`),
    );
    assert.deepEqual(
      data.badRows.map(({ at }) => at),
      ["row 25", "row 26", "row 27", "row 30"],
    );
    assert.equal(data.train.length + data.test.length, rows.length + 3);
    assert.match(String(objectionTo(data)), /row 25: the label is empty\nrow 26: it has 3 cells/);
    assert.equal(objectionTo(data, true), undefined);
  });

  it("counts rows across chunks, wherever those end", async () => {
    for (const shift of times(6, (n) => n)) {
      const data = await check(
        file("a.csv", `text,label\r\n${"x".repeat(2 ** 18 - 20 + shift)}€,a\r\nb,\r\n`),
      );
      assert.deepEqual(data.badRows, [{ at: "row 3", problem: "the label is empty" }]);
    }
  });

  it("keeps the quotation marks of a TSV that does not quote", async () => {
    const { preview } = await check(file("a.tsv", 'text\tlabel\n"Good" it is\tyes'));
    assert.deepEqual(preview, [{ text: '"Good" it is', label: "yes" }]);
  });

  it("takes neither a title nor a row of data for the header", async () => {
    const body = times(20, (n) => `row ${n},bug,close\n`).join("");
    for (const start of ["Review\nSubject,Kind,Action\n", "Subject,Kind,Action\nWhy?,question,reply\n"])
      await assert.rejects(check(file("a.csv", start + body)), /unclear which columns.*"Subject", "Kind"/);
  });

  it("warns of quotation marks that stay in a cell", async () => {
    const spaced = await check(file("a.csv", 'text, label\n"x", "a"\n"y", "b"'));
    assert.match(String(spaced.warnings), /^Row 2 has a space before a quotation mark(?!.*Row 3)/);
  });

  it("keeps labels that differ in case apart, with a warning", async () => {
    assert.match(
      String((await check(file("a.csv", `${clean}x,na`))).warnings),
      /look alike.*"NA" \(first in row 2\), "na" \(row 25\)/,
    );
  });

  it("keeps rare labels, and names their rows", async () => {
    const { warnings, labels } = await check(file("a.csv", `${clean}x,odd\n\ny,odd`));
    assert.match(String(warnings), /"odd" \(row 25, row 27\), "null" \(row 4\)/);
    assert.equal(labels.length, 4);
  });

  it("does not pass for plain text as a .txt file with unknown columns", async () => {
    const source = file("a.txt", Buffer.from(`\ufeff${table("\t", ["Subject", "Team"])}`, "utf16le"));
    for (const options of [{}, { kinds: ["text"] }] as const)
      await assert.rejects(check(source, options), /unclear which columns.*"Subject", "Team"/);
    const { digest } = await check(source, { columns: { text: "Subject", label: "Team" } });
    assert.equal(digest, (await check(file("a.csv", clean))).digest);
    assert.match(String((await check(file("a.txt", table(";", ["A", "B"])))).warnings), /If this is a table/);
    assert.equal((await check(file("a.txt", "\tIndented\n\tprose"))).kind, "text");
  });

  it("is refused with the cause if it cannot be read", async () => {
    for (const [source, message] of [
      [file("a.csv", western), /Line 4 is not text in the encoding UTF-8/],
      [file("a.csv", Buffer.from("text,label\na,b", "utf16le")), /Line 1 has a NUL byte/],
      [file("a.txt", Buffer.of(0xff, 0xfe, 0, 0, 65, 0, 0, 0)), /Line 1 has a NUL byte/],
      [
        file("a.csv", `Title\n${table(";", ["text", "Te\x1bam"])}`),
        /unclear which columns.* "text", "Te\?am"/,
      ],
      [file("a.csv", "text,label,label\na,b,c"), /two columns "label"/],
      [file("a.xlsx", "PK\x03\x04"), /workbook is cut off or damaged/],
      [file("a.json", "[1, 2]"), /no list of objects/],
      [file("a.txt", "x".repeat(5e6)), /Line 1 has more than/],
      [file("a.csv", ""), /empty/],
    ] as const)
      await assert.rejects(check(source), { code: "DATA_INVALID", message });
  });
});

describe("JSONL", () => {
  const [user, assistant] = [
    { role: "user", content: "Add\n\n1 1" },
    { role: "assistant", content: " 2" },
  ] as const;

  it("gives the same conversation in each usual layout", async () => {
    for (const record of [
      { messages: [user, assistant] },
      [user, assistant],
      { Messages: [{ Role: "USER", Content: [{ type: "text", text: user.content }] }, assistant] },
      {
        conversations: [
          { from: "human", value: user.content },
          { from: "gpt", value: " 2" },
        ],
      },
      { prompt: user.content, completion: " 2" },
      { prompt: [user], completion: [assistant] },
      { instruction: "Add", input: "1 1", output: " 2", category: "sums" },
    ])
      assert.deepEqual((await check(jsonl(record))).preview, [{ messages: [user, assistant] }]);
  });

  it("uses an optional field that first occurs far down", async () => {
    const pair = { prompt: "a", answer: "b" };
    const { train, test, unusedColumns } = await check(
      jsonl(...times(300, () => pair), { ...pair, system: "Be brief", id: 1 }),
    );
    assert.ok([...train, ...test].some(({ messages }) => messages[0].content === "Be brief"));
    assert.deepEqual(unusedColumns, ["id"]);
  });

  it("keeps the digits of numbers", async () => {
    const { preview } = await check(file("a.jsonl", '{"text": 12345678901234567890, "label": 1.10}'));
    assert.deepEqual(preview, [{ text: "12345678901234567890", label: "1.10" }]);
  });

  it("has the rows named that would fail in the pod", async () => {
    const answers = [
      { tool_calls: [{}] },
      { content: "\ud800" },
      { content: [{ type: "image" }] },
      { role: "tool" },
    ];
    const { badRows } = await check(
      jsonl(
        [user, assistant],
        [user],
        [assistant],
        5,
        ...answers.map((more) => [user, { ...assistant, ...more }]),
      ),
    );
    assert.match(
      badRows.map(({ at, problem }) => `${at} ${problem}`).join("\n"),
      /^2 .*answer\n3 .*take turns.*\n4 .*JSON.*\n5 .*tool.*\n6 .*invalid character\n7 .*not text\n8 .*tool's reply$/,
    );
  });
});

it("plain text has a row on each line that is not empty", async () => {
  const { preview } = await check(file("a.txt", "Text\n\n  question, answer\n"));
  assert.deepEqual(preview, [{ text: "Text" }, { text: "  question, answer" }]);
});

describe("the held-out rows", () => {
  it("share no input with the training rows, whatever its case, spacing or answer", async () => {
    const spellings = [(n: number) => `ask ${n}`, (n: number) => ` ASK  ${n}`, () => "hello"];
    const { train, test } = await check(
      jsonl(...spellings.flatMap((spell, answer) => times(6_000, (n) => ({ prompt: spell(n), answer })))),
    );
    const inputsOf = (rows: typeof train) =>
      rows.map(({ messages }) => messages[0].content.replace(/\D/g, ""));
    const trained = new Set(inputsOf(train));
    assert.deepEqual([train.length, test.length], [17_000, 1_000]);
    assert.ok(!inputsOf(test).some((input) => trained.has(input)));
  });

  it("have each label's share, and never its only row", async () => {
    const { test } = await check(
      jsonl(...times(100, (n) => ({ text: n, label: n === 0 ? "c" : n <= 10 ? "b" : "a" }))),
    );
    assert.equal(
      test
        .map(({ label }) => label)
        .sort()
        .join(""),
      `${"a".repeat(18)}bb`,
    );
  });

  it("are required, as are two labels", async () => {
    for (const [records, message] of [
      [times(9, (n) => ({ text: n })), /9 usable rows/],
      [times(20, () => ({ text: "a" })), /none can be held out/],
      [times(20, (n) => ({ text: n, label: "a" })), /All rows have the label "a"/],
      [times(20, (n) => ({ text: n, label: n })), /20 labels in 20 rows/],
    ] as const)
      assert.match(String(objectionTo(await check(jsonl(...records)))), message);
  });
});

it("rows are written while the file is read, and an abort ends the reading", async () => {
  const stop = new AbortController();
  let count = 0;
  const content = new ReadableStream({
    pull: (stream) => stream.enqueue(Buffer.from(times(1_000, () => `row ${count++}\n`).join(""))),
  });
  const append = (_: string, rows: string | Uint8Array): void => void (rows.length > 0 && stop.abort());
  await assert.rejects(checkData({ name: "endless.txt", content }, { append, signal: stop.signal }), {
    name: "AbortError",
  });
});

describe("a folder of images", () => {
  it("is packed with its labels, and copies stay on one side", async () => {
    const good = Object.fromEntries(
      times(40, (n) => [`${n % 2 ? "007" : "cats"}/${n}.PNG`, Buffer.concat([PNG, Buffer.of(n % 20)])]),
    );
    const bad = {
      "cats/cut.png": PNG.subarray(0, 50),
      "cats/page.jpg": Buffer.from("<html>"),
      "loose.png": PNG,
    };
    const { train, test, images, badRows, warnings } = await check(
      folder({ ...good, ...bad, "cats/._1.png": PNG, "notes.txt": PNG }),
    );
    assert.deepEqual([train.length, test.length], [32, 8]);
    for (const { image, label, offset, size } of [...train, ...test])
      assert.deepEqual([label, images.subarray(offset, offset + size)], [image.split("/")[0], good[image]]);
    assert.ok(
      !test.some((row) => train.some(({ image }) => good[image]?.at(-1) === good[row.image]?.at(-1))),
    );
    assert.deepEqual(
      badRows.map(({ at }) => at),
      Object.keys(bad),
    );
    assert.match(String(warnings), /1 file .*notes\.txt/);
  });
});
