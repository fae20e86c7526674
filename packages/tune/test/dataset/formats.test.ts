import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { gzipSync } from "node:zlib";
import { checkData } from "../../src/dataset/check.ts";
import { openInputs } from "../../src/dataset/inputs.ts";
import { objectionTo } from "../../src/dataset/objections.ts";
import { type DataFile, openRecords } from "../../src/dataset/records.ts";
import { check, file, folder, jsonl, PNG, times } from "./checked.ts";
import { all, fixture, zipOf } from "./tables.ts";

const RECORDS = times(12, (n) => ({ text: `Grüße <b>&</b> "${n}"\nend`, label: n % 2 ? "good" : "bad" }));
const LINES = RECORDS.map((record) => JSON.stringify(record)).join("\n");

describe("the rows are those of JSONL", () => {
  const sources: Record<string, () => DataFile | Promise<DataFile>> = {
    "an indented array": () => file("a.json", JSON.stringify(RECORDS, null, 2)),
    "an array on one line": () => file("a", JSON.stringify(RECORDS)),
    "an array in an object": () => file("a.json", JSON.stringify({ about: { a: [1] }, data: RECORDS, n: 1 })),
    "an object of records": () =>
      file("a.json", JSON.stringify(Object.fromEntries(RECORDS.map((one, at) => [`id${at}`, one])), null, 1)),
    "indented objects": () => file("a.json", RECORDS.map((one) => JSON.stringify(one, null, 2)).join("\n")),
    gzip: () => file("a.jsonl.gz", gzipSync(LINES)),
    "a ZIP archive": async () => file("a.zip", await zipOf({ "set/a.jsonl": LINES, "set/README": "Hello" })),
    "Parquet with Snappy": () => fixture("snappy.parquet"),
    "Parquet with Zstandard, from a pipe": () => ({
      name: "stdin",
      content: (fixture("zstd.parquet").content as Blob).stream(),
    }),
    XLSX: () => fixture("shared.xlsx"),
  };
  for (const [name, source] of Object.entries(sources))
    it(`in ${name}`, async () => {
      const [got, wanted] = [await check(await source()), await check(jsonl(...RECORDS))];
      assert.deepEqual([got.train, got.test, got.rows], [wanted.train, wanted.test, wanted.rows]);
    });
});

describe("a JSON array", () => {
  it("is divided wherever a chunk ends, also inside brackets and escapes in a text", async () => {
    for (const shift of times(8, (n) => n)) {
      const text = `${"x".repeat(2 ** 18 - 17 + shift)}\\"],[{`;
      const { preview } = await check(file("a.json", JSON.stringify([{ text }, { text: "b" }])));
      assert.deepEqual(preview, [{ text }, { text: "b" }]);
    }
  });

  it("names a bad element, and is refused if it is cut short", async () => {
    const { badRows } = await check(file("a.json", '[{"text": "a"}, {"text": }, {"text": "c"}]'));
    assert.deepEqual(
      badRows.map(({ at }) => at),
      ["row 2"],
    );
    await assert.rejects(check(file("a.json", JSON.stringify(RECORDS).slice(0, -30))), /cut short/);
  });

  it("in SQuAD's layout gives a row for each question", async () => {
    const qas = ["Who?", "When?"].map((question) => ({ question, answers: [{ text: "Ada" }] }));
    const squad = { version: "1.1", data: [{ paragraphs: [{ context: "Ada, in May.", qas }] }] };
    const { preview } = await check(file("a.json", JSON.stringify(squad)));
    assert.match(JSON.stringify(preview), /"Who\?\\n\\nAda, in May\.".*"Ada".*"When\?/);
  });

  it("is written while it is read", async () => {
    const stop = new AbortController();
    let count = 0;
    const content = new ReadableStream({
      start: (stream) => stream.enqueue(Buffer.from("[")),
      pull: (stream) =>
        stream.enqueue(Buffer.from(times(1_000, () => `{"text":"row ${count++}"},`).join(""))),
    });
    const append = (_: string, rows: string | Uint8Array): void => void (rows.length > 0 && stop.abort());
    await assert.rejects(checkData({ name: "a.json", content }, { append, signal: stop.signal }), {
      name: "AbortError",
    });
  });
});

it("a damaged binary file is refused with its cause", async () => {
  const archive = Buffer.from(await zipOf({ "a.jsonl": LINES }));
  const start = archive.indexOf("a.jsonl") + 70;
  archive.fill(0xff, start, start + 4);
  for (const [source, message] of [
    [file("a.parquet", "PAR1 and no more than that"), /Parquet file cannot be read/],
    [file("a.gz", gzipSync(LINES).subarray(0, 60)), /gzip file is damaged/],
    [file("a.zip", archive), /ZIP archive cannot be read/],
  ] as const)
    await assert.rejects(check(source), { code: "DATA_INVALID", message });
});

it("a workbook's cells keep their formats, and its other sheets are named", async () => {
  const records = await openRecords(fixture("shared.xlsx"));
  const fields = { ...RECORDS[0], code: "007", day: "2024-02-01", share: "12.5%" };
  assert.partialDeepStrictEqual((await all(records))[0], { at: 4, fields });
  assert.match(String(records.warnings), /Only the sheet "Tickets" is read, and not "Notes"/);
  await assert.rejects(check(fixture("shared.xlsx"), { sheet: "June" }), /no sheet "June"/);
});

it("Parquet keeps a long id's digits, and may hold images", async () => {
  const [first] = await all(await openRecords(fixture("snappy.parquet")));
  assert.match(JSON.stringify(first), /"id":1152921504606846976/);
  const { kind, labels, train, images } = await check(fixture("images.parquet"));
  assert.deepEqual([kind, labels.map(({ label }) => label)], ["labelled-images", ["bad", "good"]]);
  assert.equal(images.toString("latin1", train[0].offset + 1, train[0].offset + 4), "PNG");
});

describe("a table without a header", () => {
  const rows = times(30, (n) => ({ label: n % 3 ? "ham" : "spam", text: `Please call me about order ${n}` }));
  const lines = (line: (row: (typeof rows)[number]) => string): string => rows.map(line).join("\n");

  it("loses no row, whichever way its lines are written", async () => {
    const { digest } = await check(jsonl(...rows));
    for (const [name, text] of [
      ["SMSSpamCollection", lines(({ label, text }) => `${label}\t${text}`)],
      ["a.csv", lines(({ label, text }) => `${text},${label}`)],
      ["a.txt", lines(({ label, text }) => `${text};${label}`)],
      ["a.json", JSON.stringify(rows.map(({ label, text }) => [text, label]))],
      ["a.txt", lines(({ label, text }) => `${text}\n${label}`)],
      ["a.txt", lines(({ label, text }) => `__label__${label} ${text}`)],
    ] as const)
      assert.equal((await check(file(name, text))).digest, digest, text.slice(0, 50));
    assert.equal((await check(fixture("headerless.xlsx"))).rows.training, 9);
  });

  it("may have a code before each text, or the separator inside it", async () => {
    const coded = await check(
      file(
        "a.label",
        lines(({ label, text }) => `MAIL:${label} ${text}`),
      ),
    );
    assert.deepEqual(coded.preview[0], { text: rows[0]?.text, label: "MAIL:spam" });
    const ragged = await check(
      file("a.csv", `${lines(({ label, text }) => `${label};${text}`)}\nham;Yes; no`),
    );
    assert.deepEqual([ragged.rows.bad, ragged.labels.length], [0, 2]);
  });

  it("needs positions if several columns could be the text, and a header is then no row", async () => {
    const table = lines(({ label, text }) => `${label},Our new title ${text},${text}`);
    await assert.rejects(check(file("a.csv", table)), /no header, and its first row is 1: "spam"/);
    const columns = { label: "1", text: "{2}: {3}" };
    const bare = await check(file("a.csv", table), { columns });
    const headed = await check(file("a.csv", `Kind,Title,Mail\n${table}`), { columns });
    assert.deepEqual([bare.rows.training + bare.rows.heldOut, headed.digest], [30, bare.digest]);
    assert.match(String(headed.warnings), /Row 1 looks like a header/);
  });
});

describe("prose", () => {
  const paragraphs = times(
    1_500,
    (n) => `Chapter ${n} begins here. It goes on for\nanother line, and then\nit ends.`,
  );

  it("is read in passages of whole paragraphs, which lose no text", async () => {
    const passages = (await all(await openRecords(file("a.txt", paragraphs.join("\n\n"))))).map((record) =>
      "fields" in record ? record.fields.text : "",
    );
    assert.equal(passages.join("\n\n"), paragraphs.join("\n\n"));
    assert.ok(passages.length >= 50 && passages.length <= 100, String(passages.length));
  });

  it("is read by line on request, as are sentences that each have a line", async () => {
    const byLine = await check(file("a.txt", paragraphs.slice(0, 9).join("\n\n")), { format: "lines" });
    const sentences = await check(
      file("a.txt", times(27, (n) => `Sentence ${n}, which is whole.`).join("\n")),
    );
    for (const { rows } of [byLine, sentences]) assert.equal(rows.training + rows.heldOut, 27);
  });
});

describe("the user's own test rows", () => {
  const rows = (split: string, count: number) =>
    times(count, (n) => ({ text: `${split} ${n}`, label: n % 2 ? "a" : "b" }));
  const csv = (split: string, count: number): string =>
    `label,text\n${rows(split, count)
      .map(({ text, label }) => `${label},${text}\n`)
      .join("")}`;
  const marked = (...splits: [string, number][]) =>
    splits.flatMap(([split, count]) => rows(split, count).map((row) => ({ ...row, part: split })));
  const sides = ({ train, test }: Awaited<ReturnType<typeof check>>): string[] =>
    [train, test].map(
      (own) => `${own.length} ${[...new Set(own.map(({ text }) => text.split(" ")[0]))].sort()}`,
    );

  it("are held out from a column, a file, a folder, an archive or a JSON object", async () => {
    const files = { "train.csv": csv("train", 600), "test.csv": csv("test", 4) };
    for (const data of [
      await check(jsonl(...marked(["train", 600], ["test", 4]))),
      await check(jsonl(...rows("train", 600)), { test: file("b.csv", csv("test", 4)) }),
      await check(folder({ ...files, "README.md": "Hello" })),
      await check(file("a.zip", await zipOf(files))),
      await check(file("a.json", JSON.stringify({ test: rows("test", 4), train: rows("train", 600) }))),
    ])
      assert.deepEqual([...sides(data), data.ownSplit, data.warnings], ["600 train", "4 test", "test", []]);
  });

  it("are the validation rows, unless there are labelled test rows", async () => {
    const both = await check(jsonl(...marked(["val", 2], ["train", 20], ["test", 4])));
    assert.deepEqual(sides(both), ["22 train,val", "4 test"]);
    const files = {
      "train/0.csv": csv("train", 20),
      "val/0.csv": csv("val", 2),
      "test.csv": "text\nWho knows?",
    };
    const contest = await check(folder(files));
    assert.deepEqual(sides(contest), ["20 train", "2 val"]);
    assert.match(String(contest.warnings), /"test.csv" lacks a column/);
  });

  it("are drawn as usual if all rows have one split", async () => {
    const { digest } = await check(jsonl(...rows("test", 30)));
    assert.equal(
      (await check(jsonl(...rows("test", 30).map((row) => ({ ...row, split: "test" }))))).digest,
      digest,
    );
  });

  it("are left out of the training rows, and their faults name their file", async () => {
    const data = await check(jsonl(...rows("a", 20)), { test: file("b.csv", `${csv("a", 2)}c,new\n,none`) });
    assert.match(String(data.warnings), /Leaving out 2 training rows.*cannot be learned: "c"/);
    assert.match(String(objectionTo(data)), /row 5 of b\.csv: the label is empty/);
    await assert.rejects(
      check(jsonl(...rows("a", 20)), { test: file("b.csv", "text\nx") }),
      /b\.csv: There is no column "label"/,
    );
  });

  it("are the images in val, also in an archive, where train may be a label too", async () => {
    const image = (path: string, n: number) => [`${path}/${n}.png`, Buffer.concat([PNG, Buffer.of(n)])];
    const files = Object.fromEntries(
      times(24, (n) => image(`set/${n < 20 ? "train" : "val"}/${n % 2 ? "bus" : "tram"}`, n)),
    );
    for (const source of [folder(files), file("a.zip", await zipOf(files))]) {
      const { test, labels, rows } = await check(source);
      assert.deepEqual([rows.training, labels.map(({ label }) => label)], [20, ["bus", "tram"]]);
      assert.ok(test.length === 4 && test.every(({ image }) => image.includes("val/")));
    }
    const vehicles = await check(
      folder(Object.fromEntries(times(12, (n) => image(n % 2 ? "bus" : "train", n)))),
    );
    assert.deepEqual([vehicles.labels.length, vehicles.ownSplit], [2, undefined]);
  });
});

it("a new file gives the inputs of training, without labels, and keeps its other columns", async () => {
  const columns = { text: "{title}\\n{body}", label: "team" };
  const { manifest, preview } = await check(jsonl({ title: "Lamp", body: "It is dark", team: "a" }), {
    columns,
  });
  const [record] = await all(
    await openInputs(file("b.csv", "id,Body,title\n007,It is dark,Lamp"), manifest.input),
  );
  assert.deepEqual(preview, [{ text: "Lamp\nIt is dark", label: "a" }]);
  assert.partialDeepStrictEqual(record, {
    at: 2,
    fields: { id: "007", Body: "It is dark", title: "Lamp" },
    input: { text: "Lamp\nIt is dark" },
  });
  await assert.rejects(openInputs(file("b.csv", "id,body\n1,x"), manifest.input), /no column "title"/);
});
