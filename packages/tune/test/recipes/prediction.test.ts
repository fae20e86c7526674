import assert from "node:assert/strict";
import { appendFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { DekuperError } from "@dekuper/protocol";
import * as fc from "fast-check";
import Papa from "papaparse";
import { choicesIn } from "../../src/dataset/candidates.ts";
import type { SeekableFile } from "../../src/dataset/inputs.ts";
import {
  describePredictScores,
  parsePredictReport,
  predictionsFileName,
} from "../../src/recipes/prediction-report.ts";
import { file } from "../dataset/checked.ts";
import { tables, WRITERS, workbookOf } from "../dataset/tables.ts";
import { stage, tunedOn, tunedWith } from "./tuned-runs.ts";

const RUNS = process.env.DEKUPER_TEST_FULL ? { numRuns: 200 } : { numRuns: 4, seed: 1 };
const TEAMS = ["Billing", "Repair", "Shipping"];
const ADDED = ["prediction", "confidence", "runner_up", "runner_up_confidence", "cut"];

const latin1 = (text: string): Buffer => Buffer.from(text, "latin1");
const tickets = (separator = ","): string =>
  Array.from({ length: 30 }, (_, at) => `My café order ${at} is late${separator}${TEAMS[at % 3]}\n`).join("");
const trainedOn = (text: string) =>
  tunedWith("labelled-text", { labels: TEAMS, input: { columns: { text, label: "Team" } } });
const classifier = trainedOn("Message");
const linesOf = (csv: string): string[] => csv.slice(1).split("\r\n").slice(0, -1);
const textsOf = async (...args: Parameters<typeof stage>) =>
  (await stage(...args)).inputs.map((one) => one?.text);

describe("a generated table comes back with its rows, values and separator", () => {
  const SEPARATORS = { semicolons: ";", bars: "|", TSV: "\t", Unicode: "\t" };
  for (const [format, write] of Object.entries(WRITERS))
    it(`as ${format}`, () =>
      fc.assert(
        fc.asyncProperty(tables, async (table) => {
          const { header, rows } = structuredClone(table);
          const { predict } = await stage(trainedOn("text"), (await write(table)) as SeekableFile);
          const { csv, records } = predict('{"prediction": row["text"]}');
          assert.deepEqual(
            records.map((record) => [...header.map((name) => record[name]), record.prediction ?? ""]),
            rows.map((row) => [...row, row[header.indexOf("text")]?.trim()]),
          );
          const [, delimiter = ","] =
            Object.entries(SEPARATORS).find(([name]) => format.includes(name)) ?? [];
          const { data } = Papa.parse<string[]>(csv.slice(1, -2), { delimiter, newline: "\r\n" });
          const plain = (cell: string): string => cell.replace(/'+(?=[\s"']*[=+\-@])/g, "");
          assert.deepEqual(
            data.map((row) => row.slice(0, -ADDED.length).map(plain)),
            [header, ...rows].map((row) => row.map(plain)),
          );
        }),
        RUNS,
      ));
});

describe("the result of a prediction", () => {
  it("is the user's file, with its titles, blank rows, repeated headers and amounts", async () => {
    const lines = [
      "Tickets of June",
      "",
      "No;Message; Amount ;Prediction",
      '007;"The door\nis stuck";-12,50;"see;=2+3;end"',
      ";;;",
      "No;Message;Amount;Prediction",
      "008;;-5%;=1+1",
      `009;${"Smoke! ".repeat(9)};+49 30 1234;a,=1+1`,
    ];
    const { rows, predict } = await stage(classifier, file("new.csv", `${lines.join("\r\n")}\r\n`));
    assert.match(rows.warnings.join(), /1 row will stay without a prediction:\nrow 7: the text is empty$/);
    const { csv, records, report } = predict();
    const added = ";Billing;0,7000;Repair;0,2500;";
    assert.deepEqual(linesOf(csv), [
      lines[0],
      "",
      `${lines[2]};prediction_2;confidence;runner_up;runner_up_confidence;cut`,
      lines[3] + added,
      `${lines[4]};;;;;`,
      `${lines[5]};;;;;`,
      "008;;-5%;'=1+1;;;;;",
      `${lines[7]?.replace("=", "'=")}${added}input`,
    ]);
    assert.deepEqual(records[0], {
      ...{ No: "007", Message: "The door\nis stuck", Amount: "-12,50", Prediction: "see;=2+3;end" },
      ...{ prediction_2: "Billing", confidence: 0.7, cut: null },
      scores: { Billing: 0.7, Repair: 0.25, Shipping: 0.05 },
    });
    const counts = { predicted: 2, skipped: 1, truncated: 1, unfinished: 0, escaped: 2, file: "new.csv" };
    assert.deepEqual(parsePredictReport(report), counts);
  });

  it("has confidences with the decimal mark of the file's numbers, or else of its separator", async () => {
    for (const [separator, amount, confidence] of [
      [";", "7", "0,7000"],
      [";", "1.234", "0,7000"],
      [";", "01.06.2026", "0,7000"],
      [";", "$1,234.50", "0.7000"],
      ["\t", "7", "0.7000"],
      ["\t", "1.234,50 €", "0,7000"],
    ] as const) {
      const source = file("new.csv", `Message${separator}Amount\nLate${separator}${amount}\n`);
      assert.equal(
        linesOf((await stage(classifier, source)).predict().csv)[1]?.split(separator)[3],
        confidence,
        amount,
      );
    }
  });

  it("is downloaded under the name of the file that was read, which a provider cannot make a path or a program", async () => {
    const { report } = (await stage(classifier, file("June 1.2.csv", "Message\naa\n"))).predict();
    const nameOf = (more: object): string =>
      predictionsFileName(
        parsePredictReport(JSON.stringify({ ...JSON.parse(report), ...more })) ?? assert.fail(),
        "a-predict",
      );
    assert.deepEqual([{}, { file: "b.jsonl.gz" }, { file: "../a\u202e.exe" }, { file: null }].map(nameOf), [
      "June 1.2-predictions.csv",
      "b-predictions.csv",
      ".._a_-predictions.csv",
      "a-predict.csv",
    ]);
  });

  it("keeps the empty cells and lines of a single column", async () => {
    for (const [name, text] of [
      ["a.csv", 'Message\na\n""\nc\n'],
      ["a.csv", "Message\na\n\nc"],
      ["a.txt", "a\n\nc\n"],
    ] as const) {
      const { records } = (await stage(classifier, file(name, text))).predict();
      assert.deepEqual(
        records.map(({ prediction }) => prediction),
        ["Billing", null, "Billing"],
      );
    }
  });

  it("has no header if the file has none", async () => {
    const tuned = await tunedOn(file("old.csv", tickets()));
    const { csv } = (await stage(tuned, file("new.csv", tickets()), { runnersUp: 0 })).predict();
    assert.equal(linesOf(csv).length, 30);
    assert.equal(linesOf(csv)[1], "My café order 1 is late,Repair,Billing,0.7000,no,");
  });

  it("keeps a row that cannot be read in its place, once the user has agreed", async () => {
    const ragged = file("new.csv", "No,Message\n1,aa\n2,b,b\n3,cc\n4,dd\n5,ee\n");
    await assert.rejects(stage(classifier, ragged), /1 row cannot be read:\nrow 3/);
    const { csv } = (await stage(classifier, ragged, { skipBadRows: true, runnersUp: 0 })).predict();
    assert.deepEqual(linesOf(csv).slice(0, 4), [
      "No,Message,,prediction,confidence,cut",
      "1,aa,,Billing,0.7000,",
      "2,b,b,,,",
      "3,cc,,Billing,0.7000,",
    ]);
    const broken = file("new.jsonl", '{"Message":"a"}\n{"Message":\n\n{"Message":"c"}\n');
    assert.deepEqual(await textsOf(classifier, broken, { skipBadRows: true }), [
      "a",
      undefined,
      undefined,
      "c",
    ]);
  });

  it("keeps the digits of a JSON file's numbers", async () => {
    const record = '{"id":12345678901234567890,"price":1.10,"tags":["a"],"Subject":"Hi","Body":"there"';
    const { read, inputs, predict } = await stage(
      trainedOn("{Subject}: {Body}"),
      file("new.json", `[${record}}]`),
    );
    assert.deepEqual(inputs, [{ text: "Hi: there" }]);
    assert.match(predict().csv, /\n12345678901234567890,1\.10,"\[""a""\]",Hi,there,/);
    assert.ok(read("output/predictions.jsonl").startsWith(record));
  });

  it("has as many runners-up as the user wants and the model has", async () => {
    const source = file("new.csv", "Message\naa\n");
    assert.deepEqual(linesOf((await stage(classifier, source, { runnersUp: "9" })).predict().csv), [
      "Message,prediction,confidence,runner_up,runner_up_confidence,runner_up_2,runner_up_2_confidence,cut",
      "aa,Billing,0.7000,Repair,0.2500,Shipping,0.0500,",
    ]);
    await assert.rejects(stage(classifier, source, { runnersUp: "-1" }), /whole number/);
  });

  it("says which part of a language model's row was cut, and escapes its answer", async () => {
    const { predict } = await stage(tunedWith("chat"), file("new.csv", "question\nWhy?\n"));
    const { csv } = predict('{"prediction": "=1+1\\n- a (b)\\n=2", "flags": ["truncated", "unfinished"]}');
    assert.equal(csv, `\ufeffquestion,prediction,cut\r\nWhy?,"'=1+1\n- a (b)\n'=2",input and answer\r\n`);
  });

  it("is scored on the rows that have a true label", async () => {
    const source = file(
      "new.csv",
      "Message,Team,Other\na,billing,x\nb,Repair,x\nc,,x\nd,#N/A,x\ne,Sales,x\n,Repair,x\n",
    );
    const { rows, predict } = await stage(classifier, source);
    assert.match(rows.warnings.join(), /1 row will count as wrong.*\nrow 6: "Sales"/);
    const { records, report } = predict();
    assert.deepEqual(
      records.map(({ correct }) => correct),
      [true, false, null, null, false, null],
    );
    assert.equal(
      describePredictScores(parsePredictReport(report) ?? assert.fail()),
      "33.3% accuracy and 16.7% macro F1 on 3 labelled rows",
    );

    const other = await stage(classifier, source, { columns: { label: "Other" } });
    assert.match(other.rows.warnings.join(), /"Other" has none of the model's labels/);
    assert.doesNotMatch(other.predict().report, /scores/);
    await assert.rejects(stage(classifier, source, { columns: { label: "Truth" } }), /no column "Truth"/);
  });

  it("is not scored on rows that the model was trained on, which still say whether they are correct", async () => {
    const training = tickets().split("\n").slice(0, -1);
    const tuned = await tunedOn(file("old.csv", `text,label\n${tickets()}`));
    const trained = tuned.trainedKeys?.split(" ").length ?? 0;
    const again = [...training.map((row) => row.toUpperCase()), "A new order,Billing"];
    const { rows, predict } = await stage(tuned, file("new.csv", ["text,label", ...again].join("\n")));
    const { records, report } = predict();
    assert.ok(trained > 20);
    assert.match(rows.warnings.join(), new RegExp(`leaves out ${trained} rows`));
    const unseen = again.length - trained;
    assert.deepEqual([rows.labelled, parsePredictReport(report)?.scores?.rows], [unseen, unseen]);
    assert.ok(records.every(({ correct }) => typeof correct === "boolean"));
  });

  it("continues after the last whole answer of an earlier attempt", async () => {
    const { folder, predict } = await stage(
      tunedWith("labelled-text"),
      file("new.csv", "id,review\n1,aa\n,\n3,cc\n"),
    );
    mkdirSync(join(folder, "checkpoints"));
    appendFileSync(join(folder, "checkpoints/answers-1.jsonl"), '{"prediction": "first"}\n{"predic');
    const { log, records } = predict();
    assert.match(log, /Resuming after row 1/);
    assert.deepEqual(
      records.map(({ prediction }) => prediction),
      ["first", null, "Billing"],
    );
  });

  it("has a row for each image, which a label's folder scores", async () => {
    const files = ["Repair/2.png", ".DS_Store", "1.jpg"].map((path) => ({
      path,
      open: () => new Blob([path]),
    }));
    const { read, inputs, predict } = await stage(tunedWith("labelled-images", { labels: TEAMS }), { files });
    assert.equal(read("data/images.bin"), "1.jpgRepair/2.png");
    assert.partialDeepStrictEqual(inputs, [
      { offset: 0, size: 5 },
      { offset: 5, size: 12 },
    ]);
    assert.deepEqual(linesOf(predict().csv).slice(1), [
      "1.jpg,Billing,0.7000,Repair,0.2500,",
      "Repair/2.png,Billing,0.7000,Repair,0.2500,no",
    ]);
  });
});

describe("a new file is read", () => {
  const asks = (about: "columns" | "sheets", names: readonly string[]) => (error: DekuperError) => {
    assert.deepEqual(
      choicesIn(error)[about]?.map(({ name, values }) => `${name}: ${values[0]}`),
      names,
    );
    return true;
  };

  it("in Unicode or the encoding that the user names, and never in the training's", async () => {
    const tuned = await tunedOn(file("old.csv", latin1(`text;label\n${tickets(";")}`)), {
      encoding: "windows-1252",
    });
    const text = `text\n${`${"plain words ".repeat(99)}\n`.repeat(500)}Müller\n`;
    for (const content of [text, Buffer.from(`\ufeff${text}`, "utf16le")])
      assert.equal((await textsOf(tuned, file("new.csv", content))).at(-1), "Müller");
    const mac = file("new.csv", latin1(text.replace("ü", "\x9f")));
    await assert.rejects(stage(tuned, mac), {
      message: /Line 502 is not text/,
      hint: /--encoding windows-1252: "MŸller"\n {2}--encoding macintosh: "Müller"/,
    });
    // A byte order mark outranks a name that was right for last month's file.
    for (const source of [mac, file("new.csv", `\ufeff${text}`)])
      assert.equal((await textsOf(tuned, source, { encoding: "macintosh" })).at(-1), "Müller");
  });

  it("with a header only if that has a known name, and follows no row of data", async () => {
    const texts = "Where is my parcel\nI paid twice\n";
    const named = texts.replaceAll("\n", ",Anna\n");
    for (const [content, options, row, count] of [
      [`Broken\n${texts}`, {}, 1, 3],
      ["Broken\n", {}, 1, 1],
      [`${texts}Message\n${texts}`, {}, 3, 5],
      [`Broken,Ben\n${named}`, { columns: { text: "1" } }, 1, 3],
    ] as const) {
      const source = file("new.csv", content);
      await assert.rejects(stage(classifier, source, options), new RegExp(`whether row ${row} is a header`));
      const all = await textsOf(classifier, source, { ...options, format: "headerless" });
      assert.equal(all.filter(Boolean).length, count);
    }
    for (const [start, options] of [
      ["Message", {}],
      ["June\n\nMessage", {}],
      ["Comment", {}],
      ["Broken", { format: "table" }],
      ["Broken", { columns: { text: "Broken" } }],
    ] as const)
      assert.equal((await textsOf(classifier, file("new.csv", `${start}\n${texts}`), options)).length, 2);
  });

  it("from the training's sheet, or else from the one that the user chooses", async () => {
    const rowsOf = (...texts: string[]): string =>
      texts.map((text) => `<row><c t="inlineStr"><is><t>${text}</t></is></c></row>`).join("");
    const book = await workbookOf(rowsOf("Message", "of May"), {
      "xl/workbook.xml": '<workbook><sheet name="May" r:id="a"/><sheet name="June" r:id="b"/></workbook>',
      "xl/_rels/workbook.xml.rels": '<a><b Id="a" Target="a.xml"/><b Id="b" Target="b.xml"/></a>',
      "xl/b.xml": `<worksheet>${rowsOf("Message", "of June")}</worksheet>`,
    });
    const source = file("new.xlsx", book);
    await assert.rejects(stage(classifier, source), asks("sheets", ["May: Message", "June: Message"]));
    const tuned = tunedWith("labelled-text", { reading: { sheet: "June" } });
    assert.deepEqual(await textsOf(tuned, source), ["of June"]);
    assert.deepEqual(await textsOf(tuned, source, { sheet: "May" }), ["of May"]);
  });

  it("by the training's positions only if it has no header, and its texts are there", async () => {
    const tuned = await tunedOn(file("old.csv", tickets()));
    const numbered = [1, 2, 3, 4].map((at) => `T-100${at},Where is my parcel ${at}?\n`).join("");
    assert.equal((await textsOf(tuned, file("new.csv", `id,text\n${numbered}`)))[0], "Where is my parcel 1?");
    for (const [header, names] of [
      ["id,Request\n", ["id", "Request"]],
      ["", ["1", "2"]],
    ] as const) {
      const source = file("new.csv", header + numbered);
      const candidates = [`${names[0]}: T-1001`, `${names[1]}: Where is my parcel 1?`];
      await assert.rejects(stage(tuned, source), asks("columns", candidates));
      const chosen = { columns: { text: header ? "Request" : "2" } };
      assert.equal((await textsOf(tuned, source, chosen))[0], "Where is my parcel 1?");
    }
  });

  it("in the layout that the training's user chose, unless it names the column", async () => {
    const tuned = await tunedOn(file("old.csv", tickets()), { format: "headerless" });
    const source = file("new.csv", "Late,Shipping\nMy lamp is broken,Repair\nThe oven is broken,Repair\n");
    assert.equal((await textsOf(tuned, source))[0], "Late");
    assert.deepEqual(await textsOf(tuned, file("new.csv", "id,text\n1,Late\n")), ["Late"]);
  });

  it("from its only column, whatever that is called, unless it has ids", async () => {
    const texts = [
      "I was charged twice for the oven",
      "It makes a noise; it is getting worse",
      "Where is my parcel?",
    ];
    const source = file("new.csv", ["What the customer wrote to us:", ...texts].join("\n"));
    assert.deepEqual((await textsOf(classifier, source)).slice(-3), texts);
    await assert.rejects(stage(classifier, file("new.csv", "id\nT-1\nT-2\n")), asks("columns", ["id: T-1"]));
    await assert.rejects(stage(trainedOn("{Subject}: {Body}"), source), /no column "Subject"/);
  });

  it("with the system message that most held-out rows had, unless a row has its own", async () => {
    const turn = (role: string, content: string) => ({ role, content });
    const conversation = (system: string) => ({
      messages: [turn("system", system), turn("user", "Q"), turn("assistant", "A")],
    });
    const heldOut = ["Be brief.", "Be brief.", "Other"].map(conversation);
    const chat = tunedWith("chat", { input: { columns: { messages: "messages" } } }, heldOut);
    const lines = [{ messages: [turn("user", "Hi")] }, conversation("Own")].map((row) => JSON.stringify(row));
    const brief = { messages: [turn("system", "Be brief."), turn("user", "Hi")] };
    assert.deepEqual((await stage(chat, file("new.jsonl", lines.join("\n")))).inputs, [
      brief,
      { messages: [turn("system", "Own"), turn("user", "Q")] },
    ]);
    assert.deepEqual((await stage(chat, file("new.csv", "id,prompt\n1,Hi\n"))).inputs, [brief]);
    assert.equal(tunedWith("chat", {}, heldOut.slice(1)).system, undefined);
  });
});
