import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  environmentOf,
  MAX_TASK_FILE_BYTES,
  parseGpu,
  parseTaskFile,
  type TaskFile,
} from "../../src/index.ts";

const read = (fields: string): TaskFile => parseTaskFile(`duration: 1m\n${fields}\n`);
const envOf = (env: string) => environmentOf(read(`env: ${env}`), { HF_TOKEN: "own", http_proxy: "own" });
const lines = (count: number, line: (at: number) => string): string =>
  Array.from({ length: count }, (_, at) => line(at)).join("\n");

describe("a value in a task file", () => {
  it("comes from the shell if only a comment follows the name", () => {
    for (const env of [
      "\n  HF_TOKEN: # mine",
      "\n  HF_TOKEN: # mine\n    # too",
      "\n- HF_TOKEN: # mine",
      "\n- HF_TOKEN:",
    ])
      assert.deepEqual(envOf(env), { HF_TOKEN: "own" }, env);
  });

  it("is refused if a comma in brackets would cut it", () => {
    for (const env of [
      ...["{ LAYERS: q_proj,v_proj }", "{ LAYERS: q_proj, v_proj }", "{ LAYERS: 0,1 }", "{ LAYERS: Q,V }"],
      ...["[LAYERS=q_proj,v_proj]", "[LAYERS: 0,1]", "\n  { A: 1, LAYERS: a,b, B: 2 }"],
    ])
      assert.throws(() => envOf(env), /env\.LAYERS: got a comma.*expected quotes/, env);
    assert.deepEqual(envOf('{ LAYERS: "q_proj,v_proj" }'), { LAYERS: "q_proj,v_proj" });
  });

  it("may be followed by a bare name in brackets", () => {
    for (const env of ["{ HF_TOKEN }", "{ A: 1, HF_TOKEN }", "{A: b,HF_TOKEN}", "[A=b, HF_TOKEN]"])
      assert.equal(envOf(env).HF_TOKEN, "own", env);
    assert.deepEqual(envOf("{ A: b, http_proxy }"), { A: "b", http_proxy: "own" });
  });

  it("keeps what YAML or a list would drop or change", () => {
    assert.deepEqual(envOf("\n- A: 1\n  B: 2"), { A: "1", B: "2" });
    assert.deepEqual(envOf('\n- A: "b c"\n- B: |\n    d'), { A: "b c", B: "d\n" });
    assert.deepEqual(envOf("\n  A: >5\n  B: !!abc\n  TRUE: 1\n  NULL: 2"), {
      A: ">5",
      B: "!!abc",
      TRUE: "1",
      NULL: "2",
    });
  });

  it("is refused if it would be lost", () => {
    for (const env of ["\n- name: A\n  valueFrom: { b: c }", "{ __proto__: a }", "\n  A: 1\n  A: 2"])
      assert.throws(() => envOf(env), { code: "TASK_FILE_INVALID" }, env);
    assert.throws(() => parseTaskFile("resources: [duration: 1m, cpu: 1, cpu: 2]"), {
      code: "TASK_FILE_INVALID",
    });
  });

  it("is a GPU's model if it is too large for a count", () => {
    const gpuOf = (text: string) => parseGpu(read(`gpu: ${text}`).resources.gpu ?? 0);
    for (const model of ["3090", "4090", "5090", "6000"]) assert.deepEqual(gpuOf(model), { count: 1, model });
    assert.deepEqual(gpuOf("[4090, 3090]"), { count: 1, model: "4090 or 3090" });
    assert.deepEqual(gpuOf("8"), { count: 8, model: "" });
  });

  it("may belong to a newer release if its field is unknown", () => {
    assert.throws(() => read("colour: red"), { hint: /newer release/ });
  });
});

describe("a large task file", () => {
  it("is refused above 1 MB, counted in bytes", () => {
    assert.throws(() => read(`# ${"é".repeat(MAX_TASK_FILE_BYTES / 2)}`), /the limit is 1 MB/);
  });

  it("is read with all its variables", () => {
    assert.equal(Object.keys(envOf(`\n${lines(3_000, (at) => `  A${at}: *b`)}`)).length, 3_000);
  });

  for (const [what, text, words] of [
    ["unknown fields", lines(20_000, (at) => `a${at}: b`), /no such field/],
    ["brackets", `inputs: ${"[".repeat(20_000)}${"]".repeat(20_000)}`, /levels of lists/],
    ["dashes", `inputs:\n${"- ".repeat(40_000)}a\nname: b`, /levels of lists/],
    ["aliases", `name: &a b\ninputs: [${"*a, ".repeat(1_000)}]`, /at most \d+ aliases/],
    [
      "aliases of aliases",
      `a0: &a0 [b]\n${lines(60, (at) => `a${at + 1}: &a${at + 1} [*a${at}, *a${at}]`)}`,
      /task.yaml:\d\d: .*expected aliases that stand for at most 1 MB/,
    ],
    ["aliases of themselves", "inputs: &a [*a]", /aliases that stand for/],
    [
      "levels of aliases",
      `a0: &a0 b\n${lines(60, (at) => `a${at + 1}: &a${at + 1} [*a${at}]`)}`,
      /levels of lists/,
    ],
  ] as const)
    it(`is refused in a few lines if it has too many ${what}`, () =>
      assert.throws(
        () => read(text),
        (error: Error) => words.test(error.message) && error.message.length < 1_000,
      ));
});
