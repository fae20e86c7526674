import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { exampleOf } from "../../src/dataset/example.ts";
import { objectionTo } from "../../src/dataset/objections.ts";
import { check, file, jsonl, times } from "./checked.ts";

const records = (make: (n: number) => object) => jsonl(...times(30, make));
const exchange = (prompt: string, answer: string) => [
  { role: "user", content: prompt },
  { role: "assistant", content: answer },
];

describe("an unused column", () => {
  const asked = async (make: (n: number) => object) =>
    (await check(records(make))).questions.flatMap(({ about, columns }) =>
      columns.length > 0 ? `${about} ${columns}` : [],
    );
  const review = (n: number) => ({ text: `Review number ${n}`, label: n % 2 ? "good" : "bad" });
  const pair = (n: number) => ({ prompt: `Say ${n}, please`, answer: `It is ${n}` });

  it("raises no question if it has ids, dates, topics, or what the row says already", async () => {
    const codes = (n: number) => ({
      a: n,
      b: `f3a9-${n}`,
      c: `2024-01-${n} 10:00`,
      d: `https://example.org/${n}`,
      e: "web",
    });
    assert.deepEqual(await asked((n) => ({ ...review(n), ...codes(n), number: n % 2, region: n % 3 })), []);
    const whole = (n: number) => `### Task: Say ${n}, please ### Reply: It is ${n}`;
    assert.deepEqual(
      await asked((n) => ({ ...pair(n), ...codes(n), whole: whole(n), topic: "abcde"[n % 5] })),
      [],
    );
  });

  it("raises one by its content, whatever its name", async () => {
    for (const [wanted, make] of [
      ["input id", (n) => ({ ...review(n), id: `A man walks ${n} dogs` })],
      ["input x", (n) => ({ ...review(n), x: `这家的米饭很好吃${n}` })],
      ["input x", (n) => ({ ...pair(n), x: [[`Hello there ${n}`, "Good morning"]] })],
      [
        "input x",
        (n) => ({
          text: `Meal ${n >> 1}`,
          label: n % 4 < 1 || n % 4 > 2 ? "a" : "b",
          x: n % 2 ? "food" : "staff",
        }),
      ],
      ["input x", (n) => ({ prompt: `Sum ${n}: add a and b`, x: `${n + 40} 7.5`, answer: n + 47.5 })],
      ["rating x", (n) => ({ prompt: `Say ${n >> 1}, please`, answer: `It is ${n}`, x: n % 5 })],
      ["label x", (n) => ({ text: `Tweet ${n}`, target: n % 3, x: n % 2 ? "for" : "against" })],
      ["options A,B", (n) => ({ question: `Quiz ${n}`, A: n, B: n + 1, answer: "AB"[n % 2] })],
    ] as [string, (n: number) => object][])
      assert.deepEqual(await asked(make), [wanted]);
  });

  it("of a few values is taken for a rating only if its name says so too", async () => {
    const others = (n: number) => ({
      type: n % 2 ? "Adversarial" : "Plain",
      level: n % 5,
      seconds: n + 0.25,
    });
    assert.deepEqual(await asked((n) => ({ ...pair(n), ...others(n) })), []);
    assert.deepEqual(await asked((n) => ({ ...pair(n), Helpfulness: n % 5 })), ["rating Helpfulness"]);
  });

  it("is noticed if only a late row fills it", async () => {
    const rows = times(5_000, (n) => (n === 4_321 ? { ...pair(n), note: "Answer in French" } : pair(n)));
    assert.match(
      String((await check(jsonl(...rows))).warnings),
      /"note" has text that the model will not see/,
    );
  });

  it("passes the check with a question, and is silent once it is ignored", async () => {
    const source = records((n) => ({ ...review(n), title: `A title for ${n}` }));
    const [data, ignoring] = [await check(source), await check(source, { ignore: ["Title"] })];
    assert.deepEqual([objectionTo(data), data.warnings.length], [undefined, 1]);
    assert.deepEqual([ignoring.warnings, ignoring.digest], [[], data.digest]);
    await assert.rejects(check(source, { ignore: ["titel"] }), /no column "titel"/);
  });

  it("of options stops the check, and its remedy puts them into the prompt", async () => {
    const source = records((n) => ({
      question: `Quiz ${n}`,
      options: { A: "101", B: `200${n}` },
      answer: "AB"[n % 2],
    }));
    const data = await check(source);
    assert.match(String(objectionTo(data)?.hint), /--prompt '\{question\}\\n\{options\}'/);
    const mended = await check(source, data.questions[0]?.remedy);
    assert.deepEqual(mended.preview[0], { messages: exchange("Quiz 0\nA: 101\nB: 2000", "A") });
    assert.equal(objectionTo(mended), undefined);
  });

  it("of verdicts stops the check, and its remedy keeps the good answers", async () => {
    const source = records((n) => ({
      messages: exchange(`Help ${n}`, n % 2 ? "Gladly" : "Go away"),
      label: n % 2 > 0,
    }));
    const data = await check(source);
    assert.match(String(objectionTo(data)), /marks some answers as bad/);
    const good = await check(source, data.questions[0]?.remedy);
    assert.deepEqual([good.excluded, objectionTo(good)], [15, undefined]);
    assert.doesNotMatch(JSON.stringify([good.train, good.test]), /Go away/);
  });

  it("may be the sibling of a nested column that has a role", async () => {
    const source = records((n) => ({
      q: { stem: `Quiz ${n}`, hint: `Think of ${n} cats` },
      answer: [`It is ${n}`],
    }));
    const { preview, questions } = await check(source, { columns: { prompt: "q.stem" } });
    assert.deepEqual(
      [preview[0], questions[0]?.columns],
      [{ messages: exchange("Quiz 0", "It is 0") }, ["q.hint"]],
    );
  });
});

describe("an unsupported task is named", () => {
  it("for preference pairs, whose chosen answers can be trained on", async () => {
    const said = (from: string, value: string) => ({ from, value });
    const source = records((n) => ({
      conversations: [said("human", `Help ${n}`)],
      chosen: said("gpt", `Gladly, friend ${n}`),
      rejected: said("gpt", `Go away, stranger ${n}`),
    }));
    await assert.rejects(check(source), {
      message: /preference pairs/,
      hint: /--prompt conversations --answer chosen --ignore rejected/,
    });
    const chosen = await check(source, {
      columns: { prompt: "conversations", answer: "chosen" },
      ignore: ["rejected"],
    });
    assert.deepEqual(
      [chosen.preview[0], chosen.warnings],
      [{ messages: exchange("Help 0", "Gladly, friend 0") }, []],
    );
    const plain = records((n) => ({ prompt: n, chosen: `Yes, it is ${n}`, rejected: `No, not ${n}` }));
    await assert.rejects(check(plain), /preference pairs/);
  });

  it("for words with tags, in lines or lists", async () => {
    const lists = records((n) => ({ tokens: times(n + 1, String), tags: times(n + 1, () => 0) }));
    for (const source of [file("a.txt", "Ada\tB-PER\nwrites\tO\n\n".repeat(20)), lists])
      await assert.rejects(check(source), /tag for each word/);
    const sections = records((n) => ({
      parts: times(n + 1, () => "A whole text"),
      heads: times(n + 1, String),
    }));
    await assert.rejects(check(sections), /unclear which columns/);
  });

  it("for tool calls", async () => {
    const call = [
      { role: "user", content: "Fly" },
      { role: "assistant", tool_calls: [{}] },
    ];
    const data = await check(records((n) => ({ messages: n % 2 ? call : exchange(`Hi ${n}`, "Hello") })));
    assert.match(String(objectionTo(data)), /tool calls in 15 rows.*not supported/);
    assert.equal(objectionTo(data, true), undefined);
  });

  it("for several labels in a list, a cell or columns", async () => {
    const labelled = (labels: unknown[]) =>
      records((n) => ({ text: `Post ${n}`, label: labels[n % labels.length] }));
    const lists = labelled([["b"], ["b", "a"]]);
    assert.match(String(objectionTo(await check(lists))), /Several labels/);
    assert.deepEqual((await check(lists, { combinesLabels: true })).manifest.labels, ["a,b", "b"]);
    await assert.rejects(check(labelled(["4", "27", "4,27", "2", "2,4"])), /"4,27".*Several labels/);
    const marks = times(30, (n) => `A rude post ${n},${n % 2},${+(n % 3 > 0)},${+(n % 5 > 0)}`);
    await assert.rejects(check(file("a.csv", `post,x,y,z\n${marks.join("\n")}`)), /Several labels/);
    const single = ["good", "very good", "bad", "very bad", "Sci/Tech", "Food, drink"];
    assert.equal((await check(labelled(single))).labels.length, 6);
  });
});

it("a template omits each line whose columns are all empty, and nothing else", async () => {
  const source = jsonl({ a: "1", b: " ", c: null, "d\ne": "4", label: "x" });
  for (const [template, text] of [
    ["A: {a}\\nB: {b}\nC: {c}\\nEnd", "A: 1\nEnd"],
    ["{b}, {c}\\n{a}, {b}!", "1,  !"],
    ["{a}\\n\\n{d\ne}", "1\n\n4"],
    ["{{b}}\\\\n{a}", "{b}\\n1"],
  ])
    assert.deepEqual((await check(source, { columns: { text: template } })).preview, [{ text, label: "x" }]);
});

it("the language is observed in the text", async () => {
  for (const [language, texts] of [
    ["en", ["I was charged twice for the kettle", "My lamp has not arrived yet"]],
    [
      "en",
      ["card payment declined", "wireless phone charger", "change delivery address", "refund missing order"],
    ],
    ["zh", ["这家的米饭很好吃，送得也快", "面条又冷又咸，等了两个小时"]],
    ["de", ["Der Wasserkocher ist nicht angekommen", "Ich habe die Rechnung zweimal bezahlt und warte noch"]],
    [undefined, ["1", "2"]],
  ] as const)
    assert.equal(
      (await check(records((n) => ({ text: texts[n % texts.length] })))).language,
      language,
      texts[0],
    );
});

it("the example is a training row, even if the test rows come first", async () => {
  const { preview } = await check(
    records((n) => ({ text: `Review ${n}`, label: "ab"[n % 2], split: n < 10 ? "test" : "train" })),
  );
  assert.deepEqual(preview[0], { text: "Review 10", label: "a" });
});

it("an example keeps its lines, and loses what could steer a terminal", () =>
  assert.deepEqual(exampleOf({ text: "a\nb\x1b[2J\u202e", label: "c" }), [
    { name: "text", text: "a\nb?[2J?", isLearned: false },
    { name: "label", text: "c", isLearned: true },
  ]));
