import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { describe, it } from "node:test";
import { promisify } from "node:util";
import { gzipSync } from "node:zlib";
import type { DekuperError } from "@dekuper/protocol";
import { choicesIn } from "../../src/dataset/candidates.ts";
import type { DataFile } from "../../src/dataset/records.ts";
import { check, file, jsonl, PNG, times } from "./checked.ts";
import { fixture, parquetOf, workbookOf, zipOf } from "./tables.ts";

const errorFor = (...given: Parameters<typeof check>): Promise<DekuperError> =>
  check(...given).then(
    () => assert.fail("it was read"),
    (error) => error,
  );

describe("a question lists its candidates with their values", () => {
  it("if several sheets have known columns, or none has", async () => {
    for (const columns of [{}, { text: "Subject" }]) {
      const error = await errorFor(fixture("openpyxl.xlsx"), { columns });
      assert.match(String(error.hint), /--sheet Tickets: "text", "label"\n.*Traps.*\n.*Formats: "shown"/);
      assert.deepEqual(choicesIn(error).sheets?.[1], { name: "Traps", values: ["text", "label"] });
    }
  });

  it("but not if the test file has another name for its only sheet", async () => {
    const { ownSplit } = await check(fixture("openpyxl.xlsx"), {
      sheet: "Traps",
      test: fixture("shared.xlsx"),
    });
    assert.equal(ownSplit, "test");
  });

  it("if several columns could be the label, and its hint then picks none", async () => {
    const lines = times(30, (n) => `source${n % 3}\t${n % 2}\tThe cook put the fan on shelf ${n}.`);
    const error = await errorFor(file("a.tsv", lines.join("\n")));
    assert.match(
      String(error.hint),
      /--text 3 --label COLUMN\n.*label could be in:\n {2}1: "source0".*2: "0", "1"/s,
    );
    assert.deepEqual(
      choicesIn(error).columns?.map(({ suits }) => suits),
      ["label", "label", "text"],
    );
  });
});

describe("the hint offers the main text column alone", () => {
  const text = (n: number): string => `Please bring the kettle back on day ${n}`;

  it("if a few texts spill into columns without a name, which then change no other row", async () => {
    const rest = `${"and then much more of the same ".repeat(3)},and the end`;
    const rows = times(30, (n) => `${n % 2 ? "ham" : "spam"},${text(n)},${n === 7 ? rest : ","}`);
    const source = file("a.csv", ["v1,v2,,", ...rows].join("\n"));
    assert.match(String((await errorFor(source)).hint), /classifier: --text v2 --label v1\n/);
    const { questions } = await check(source, { columns: { text: "v2", label: "v1" } });
    const joined = await check(source, { columns: { label: "v1", ...questions[0]?.remedy?.columns } });
    assert.deepEqual([joined.preview[0], joined.warnings], [{ text: text(0), label: "spam" }, []]);
    assert.match(JSON.stringify([joined.train, joined.test]), /day 7\\n3: and then.*\\n4: and the end/);
  });

  it("if a shorter column of words comes first", async () => {
    const towns = times(30, (n) => `North ${"abcdef"[n % 6]}ville ${"uvwxy"[n % 5]}shire`);
    const source = jsonl(...towns.map((home, n) => ({ home, post: text(n), mood: "ab"[n % 2] })));
    assert.match(String((await errorFor(source)).hint), /classifier: --text post --label mood\n/);
  });
});

describe("an archive of images", () => {
  const photos = (cats: string): Record<string, Uint8Array> =>
    Object.fromEntries(
      times(12, (n) => [`${n % 2 ? cats : "dogs"}/${n}.png`, Buffer.concat([PNG, Buffer.of(n)])]),
    );
  const renamed = async (
    files: Record<string, Uint8Array | string>,
    from: string,
    to: string,
  ): Promise<DataFile> => {
    const archive = Buffer.from(await zipOf(files)).toString("latin1");
    // The flag for UTF-8 is in the tenth byte of each entry of the index.
    const unflagged = archive.replace(/(PK\p{Cc}\p{Cc}.{5})[\b]/gsu, "$1\0");
    return file("a.zip", Buffer.from(unflagged.replaceAll(from, to), "latin1"));
  };

  it("may have entries that begin with a slash, as from Dropbox", async () => {
    const source = await renamed({ "XXXX/": "", ...photos("cats") }, "XXXX/", "/////");
    assert.deepEqual((await check(source)).manifest.labels, ["cats", "dogs"]);
  });

  it("gets a question if its labels are in a code page of Windows", async () => {
    const source = await renamed(photos("XXXXX"), "XXXXX", "\xaa\xae\xe8\xaa\xa8");
    assert.match(String((await errorFor(source)).hint), /--encoding ibm866: "кошки"/);
    assert.deepEqual((await check(source, { encoding: "ibm866" })).manifest.labels, ["dogs", "кошки"]);
    const western = await renamed(photos("XXXXX"), "XXXXX", "V\x94gel");
    assert.deepEqual((await check(western, { encoding: "cp437" })).manifest.labels, ["Vögel", "dogs"]);
  });
});

describe("a list of texts", () => {
  const lists = Object.fromEntries(
    ["späť", "broken"].map((name) => [name, times(6, (n) => `Lamp ${n} is ${name}`)]),
  );
  const rows = Object.entries(lists).flatMap(([label, texts]) => texts.map((text) => ({ text, label })));

  it("under each label gives a row for each text", async () => {
    const { digest } = await check(jsonl(...rows));
    const intents = Object.entries(lists).map(([tag, patterns]) => ({ tag, patterns }));
    const nested = file("a.json", JSON.stringify({ intents }));
    assert.match(String((await errorFor(nested)).hint), /--text patterns --label tag/);
    assert.equal((await check(nested, { columns: { text: "patterns", label: "tag" } })).digest, digest);
    assert.equal((await check(file("a.json", JSON.stringify(lists).replace("ä", "\\u00e4")))).digest, digest);
  });

  it("is not divided if its labels repeat, because it is then one input in pieces", async () => {
    const data = await check(jsonl(...rows.map(({ text, label }) => ({ text: text.split(" "), label }))));
    assert.equal(data.rows.bad, rows.length);
  });

  it("is not taken for one label's texts if it is a column", async () => {
    const [texts, labels] = [rows.map(({ text }) => text), rows.map(({ label }) => label)];
    for (const columns of [
      { Complaint: texts, Team: labels },
      { question: texts, answer: texts },
      { text: { ...texts }, label: { ...labels } },
    ])
      await assert.rejects(check(file("a.json", JSON.stringify(columns))), /whole column under each key/);
  });
});

it("a file of another kind is named as what it is, whatever its extension", async () => {
  const page = `<!DOCTYPE html>\n<html>\n${times(20, (n) => `<p>Please sign in, ${n}</p>\n`).join("")}`;
  for (const [source, message] of [
    [file("a.csv", page), /is a web page/],
    [file("a.xls", Buffer.from("\ufeff<table><tr><th>text</th></tr></table>", "utf16le")), /is a web page/],
    [file("a.xls", '<?xml version="1.0"?>\n<Workbook><Table></Table></Workbook>'), /is an XML document/],
    [file("a.csv", PNG), /is an image/],
    [file("a.csv", "SQLite format 3\0"), /is an SQLite database/],
    [file("a.csv", Buffer.of(0x80, 5, 0x95, 0)), /is a Python pickle/],
    [file("a.csv", Buffer.of(0xca, 0xfe, 0xba, 0, 0)), /is binary/],
    [file("a.xlsx", await zipOf({ "word/document.xml": "<a/>" })), /is a Word document/],
    [file("a.ods", await zipOf({ "META-INF/manifest.xml": "<a/>" })), /is an OpenDocument file/],
  ] as const)
    await assert.rejects(check(source), { code: "DATA_INVALID", message });
  assert.equal((await check(file("a.html", page), { format: "lines" })).kind, "text");
  assert.equal((await check(file("a.txt", "<s>Hello</s>\n<s>Goodbye</s>"))).preview.length, 2);
});

it("a small file past a limit is refused in a process with little memory", async () => {
  const long = `text\n${`${"x".repeat(2 ** 20)}\n`.repeat(40)}`;
  const cell = (place: string): string =>
    `<row r="${place.replace(/\D+/, "")}"><c r="${place}"><v>1</v></c></row>`;
  const cases = [
    [parquetOf({ header: ["text"], rows: [["a"]] }, 60_000_000), /row group of more than 50,000,000 values/],
    [gzipSync(long), /more than 200 times its size/],
    [await workbookOf(long), /more than 200 times its size/],
    [await workbookOf(cell("A1") + cell("A99999999")), /1,048,576 rows at most/],
    [await workbookOf(cell("XFD1")), /2,000 columns at most, but one reaches XFD1/],
  ] as const;
  const script = `
    import { text } from "node:stream/consumers";
    import { checkData } from "${new URL("../../src/dataset/check.ts", import.meta.url)}";
    for (const bytes of (await text(process.stdin)).split(","))
      await checkData({ name: "a.csv", content: new Blob([Buffer.from(bytes, "base64")]) }).catch((error) =>
        console.log(error.message),
      );`;
  const running = promisify(execFile)(process.execPath, [
    "--max-old-space-size=256",
    "--input-type=module",
    "-e",
    script,
  ]);
  running.child.stdin?.end(cases.map(([bytes]) => Buffer.from(bytes).toString("base64")).join());
  const messages = (await running).stdout.split("\n");
  for (const [at, [, message]] of cases.entries()) assert.match(messages[at] ?? "", message);
});
