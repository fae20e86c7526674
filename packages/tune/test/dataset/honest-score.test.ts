import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { exampleOf } from "../../src/dataset/example.ts";
import { objectionTo } from "../../src/dataset/objections.ts";
import { percentOver } from "../../src/dataset/tokens.ts";
import { check, file, jsonl, times } from "./checked.ts";

const review = (n: number) => ({ text: `Review ${n}`, label: n % 2 ? "good" : "bad" });
const reviews = (from: number, count: number) => times(count, (n) => review(from + n));
const asked = ({ questions }: Awaited<ReturnType<typeof check>>) => questions.map(({ about }) => about);

describe("training rows that are test rows too", () => {
  it("are counted as left out, from a test file or a column of splits", async () => {
    const test = reviews(30, 20).map((row) => ({ ...row, text: row.text.toUpperCase() }));
    const marked = [
      ...reviews(0, 40).map((row) => ({ ...row, split: "train" })),
      ...test.map((row) => ({ ...row, split: "test" })),
    ];
    for (const data of [
      await check(jsonl(...reviews(0, 40)), { test: jsonl(...test) }),
      await check(jsonl(...marked)),
    ]) {
      assert.deepEqual([data.rows, data.overlap], [{ training: 30, heldOut: 20, bad: 0 }, 10]);
      assert.match(String(data.warnings), /Leaving out 10 training rows/);
    }
  });

  it("are named as the cause if no others remain", async () => {
    const data = await check(jsonl(...reviews(0, 40)), { test: jsonl(...reviews(0, 40)) });
    assert.match(String(objectionTo(data)), /40 training rows are test rows too, which leaves none/);
  });
});

describe("labels that differ only in case", () => {
  const withStrays = (count: number) =>
    jsonl(...reviews(0, 400), ...times(count, (n) => ({ text: `Other ${n}`, label: "Good" })));

  it("get a warning up to a hundredth of the rows, and a question above that", async () => {
    const [few, many] = [await check(withStrays(4)), await check(withStrays(5))];
    assert.deepEqual([asked(few), asked(many)], [[], ["similar-labels"]]);
    assert.match(
      String(few.warnings),
      /^These labels look alike.*"good" \(first in line 2\), "Good" \(line 401, /,
    );
  });

  it("become one label by the question's remedy", async () => {
    const { remedy } = (await check(withStrays(9))).questions[0] ?? assert.fail();
    const { manifest, train, test, warnings } = await check(withStrays(9), { ...remedy });
    assert.deepEqual([manifest.labels, warnings], [["good", "bad"], []]);
    assert.ok([...train, ...test].every(({ label }) => manifest.labels.includes(label)));
  });
});

describe("a label that marks a missing value", () => {
  const withLabels = (...labels: string[]) =>
    jsonl(...reviews(0, 40), ...labels.map((label, n) => ({ text: `Other ${n}`, label })));

  it("is a question, whose remedy leaves its rows out", async () => {
    for (const mark of ["NULL", "\\N", "nan", "<NA>", "(null)", "None"]) {
      const source = withLabels(mark, mark);
      const data = await check(source);
      assert.deepEqual(asked(data), ["missing-labels"]);
      const { manifest, excluded, questions } = await check(source, data.questions[0]?.remedy);
      assert.deepEqual([manifest.labels.toSorted(), excluded, questions], [["bad", "good"], 2, []]);
    }
  });

  it("has no remedy that would leave other marks in, or replace the user's condition", async () => {
    for (const data of [
      await check(withLabels("NULL", "nan")),
      await check(withLabels("NULL"), { where: "text!=a" }),
    ])
      assert.deepEqual([asked(data), data.questions[0]?.remedy], [["missing-labels"], undefined]);
  });

  it("is none if people choose that word too, or if the earlier model has learned it", async () => {
    assert.deepEqual(asked(await check(withLabels("NA", "none", "neutral"))), []);
    assert.deepEqual(
      asked(await check(withLabels("NULL"), { earlier: { labels: ["good", "bad", "NULL"] } })),
      [],
    );
  });
});

it("a table of texts without labels is a question, unless the user has chosen a language model", async () => {
  const texts = times(20, (n) => `My order ${n} is late`);
  const table = file("a.csv", ["text", ...texts].join("\n"));
  assert.deepEqual(asked(await check(table)), ["no-labels"]);
  assert.deepEqual(asked(await check(table, { kinds: ["chat", "text"] })), []);
  for (const corpus of [file("a.txt", texts.join("\n")), jsonl(...texts.map((text) => ({ text })))])
    assert.deepEqual(asked(await check(corpus)), []);
});

describe("two labels for one input", () => {
  const withConflicts = (rows: number, count: number) =>
    check(jsonl(...reviews(0, rows), ...times(count, (n) => ({ ...review(n + 1), text: `review ${n}` }))));

  it("get a warning up to a hundredth of the rows, and a question above that", async () => {
    const [few, many] = [await withConflicts(400, 4), await withConflicts(400, 5)];
    assert.deepEqual([asked(few), asked(many)], [[], ["conflicting-labels"]]);
    assert.match(String(few.warnings), /^4 rows have another label.*"bad" in line 1 and "good" in line 401;/);
  });

  it("are found in a file of which only a sample is kept", async () =>
    assert.match(
      String((await withConflicts(60_000, 3_000)).questions[0]?.message),
      /^About [23],\d{3} rows/,
    ));

  it("are no conflict for a language model, whose prompts may have several answers", async () =>
    assert.deepEqual(
      (await check(jsonl(...times(60, (n) => ({ prompt: `Say ${n >> 1}`, answer: n }))))).warnings,
      [],
    ));
});

describe("the rows of a model that has been trained before", () => {
  const january = check(jsonl(...reviews(0, 600)));

  it("are never held out if it was trained on them, and are remembered for the next training", async () => {
    const { manifest, train } = await january;
    const february = await check(jsonl(...reviews(500, 200)), { earlier: manifest });
    const march = await check(jsonl(...reviews(0, 800)), { earlier: february.manifest });
    const isIn = (rows: typeof train) => (row: { text: string }) =>
      rows.some(({ text }) => text === row.text);
    assert.deepEqual([february.test.length, february.test.filter(isIn(train))], [40, []]);
    assert.deepEqual([march.test.length, march.test.filter(isIn([...train, ...february.train]))], [80, []]);
  });

  it("are left out of the user's own test rows", async () => {
    const { manifest, train } = await january;
    const test = jsonl(...train.slice(0, 7), ...reviews(900, 10));
    const data = await check(jsonl(...reviews(700, 50)), { earlier: manifest, test });
    assert.deepEqual([data.rows, data.test.length], [{ training: 50, heldOut: 10, bad: 0 }, 10]);
    assert.match(String(data.warnings), /7 test rows that the earlier model was trained on/);
  });

  it("keep its labels and their spelling, unless they are of another task", async () => {
    const source = jsonl(...reviews(0, 40));
    const same = await check(source, { earlier: { labels: ["odd", "bad", "good"] } });
    assert.deepEqual([same.manifest.labels, same.manifest.continuesLabels], [["bad", "good", "odd"], true]);
    assert.match(String(same.warnings), /may forget them: "odd"/);
    const other = await check(source, { earlier: { labels: ["cat", "dog"] } });
    assert.deepEqual([other.manifest.labels, other.manifest.continuesLabels], [["bad", "good"], undefined]);
    const earlier = { labels: ["Bad", "Good"] };
    assert.deepEqual(asked(await check(source, { earlier })), ["similar-labels"]);
    assert.deepEqual((await check(source, { earlier, mergesLabels: true })).manifest.labels, earlier.labels);
  });
});

describe("long rows", () => {
  const words = (count: number) => times(count, (n) => `w${"abcdefghij"[n % 10]}`).join(" ");

  it("are noticed wherever they are in a large file, in any script", async () => {
    const text = (n: number) => `${n} ${n < 18_000 ? "short" : n % 2 ? words(100) : "長".repeat(100)}`;
    const { tokenPercentiles } = await check(
      jsonl(...times(20_000, (n) => ({ ...review(n), text: text(n) }))),
    );
    assert.ok(Math.abs(percentOver(tokenPercentiles, 90) - 10) <= 2);
  });

  it("lose their end in the example, but never their label", () =>
    assert.deepEqual(
      exampleOf({ text: "one two three four", label: "x" }, 5).map(({ name, text }) => [name, text]),
      [
        ["text", "one two three "],
        ["text, cut off", "four"],
        ["label", "x"],
      ],
    ));

  it("lose the start of a prompt that would leave no room for the answer", () => {
    const messages = [
      { role: "user", content: `First ${words(500)} last` },
      { role: "assistant", content: "Yes" },
    ] as const;
    const [cut, prompt, answer] = exampleOf({ messages }, 20);
    assert.match(cut?.text ?? "", /^First .{90,100}… \([\d,]+ more characters\) ….{100}$/);
    assert.deepEqual([cut?.isCut, prompt?.text.endsWith(" last"), answer?.text], [true, true, "Yes"]);
  });
});
