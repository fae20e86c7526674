import { deepEqual, ok } from "node:assert/strict";
import { describe, it } from "node:test";
import { isDekuperError } from "@dekuper/protocol";
import * as fc from "fast-check";
import { sized } from "../../../../../test/kit/sizes.ts";
import { prepared, withEnvFile } from "../../prepared.ts";

const seed = 22;
const textOf = (pieces: readonly string[], maxLength: number): fc.Arbitrary<string> =>
  fc.array(fc.constantFrom(...pieces), { maxLength }).map((parts) => parts.join(""));

const SIGNS = [..." \n\t\r[]{}\"'|>#,\\!:=$*&?%@`~-<();\0\u00a0\u2028\ud800é"];
const WORDS = [
  "a",
  "A",
  "1",
  "4090",
  "1e999",
  ".nan",
  "1h",
  "1Gi",
  "null",
  "true",
  "__proto__",
  "constructor",
];
const YAML = [
  "\n  ",
  "\n  - ",
  "\n- ",
  ": ",
  ", ",
  "A: ",
  " # c",
  "&x ",
  "*x",
  "<<: ",
  "!!set ",
  "---",
  "from: ",
  '"\\0"',
  '"\\ud800"',
];
const SHELL = ["#!/", "$(", "${", "<<", "source ", "torchrun "];
const FIELDS = `name image command commands setup env envFile gpu cpu memory shm resources workers providers
  inputs network output maxSize budget rate idle prepaid login constructor <<`.split(/\s+/);

const field = fc.tuple(
  fc.constantFrom(...FIELDS),
  textOf([...SIGNS, ...WORDS, ...WORDS, ...YAML, ...YAML, ...SHELL], 8),
);
const taskText = fc
  .uniqueArray(field, { minLength: 1, maxLength: 2, selector: ([name]) => name })
  .map((fields) => {
    const lines = fields.map(([name, value]) => `${name}: ${value}`);
    return [...(fields.some(([name]) => name.startsWith("command")) ? [] : ["command: a"]), ...lines].join(
      "\n",
    );
  });
const envText = textOf(
  [...SIGNS, ...WORDS, "\nA=", "\nB=", "export ", "${", `\${A}`, `\${B:-`, '="', "='"],
  20,
);

/** Checks that each input is taken or refused in words, and that some are of each kind. */
async function assertAnswered<Input>(
  inputs: fc.Arbitrary<Input>,
  read: (input: Input) => Promise<unknown>,
  numRuns: number,
): Promise<void> {
  const answers = new Set<string>();
  const holds = async (input: Input) => {
    try {
      await read(input);
      answers.add("taken");
    } catch (error) {
      ok(
        isDekuperError(error) && error.code !== "INTERNAL",
        error instanceof Error ? error.stack : String(error),
      );
      answers.add("refused");
    }
  };
  await fc.assert(fc.asyncProperty(inputs, holds), { seed, numRuns });
  deepEqual(answers, new Set(["taken", "refused"]));
}

/** Any character but NUL. `fc.string({ unit: "binary" })` has the same ones, and takes a second to list them. */
const character = fc
  .oneof(fc.integer({ min: 1, max: 0xd7ff }), fc.integer({ min: 0xe000, max: 0x10ffff }))
  .map((code) => String.fromCodePoint(code));

describe("whatever it holds", () => {
  it("a task file is prepared or refused in words", () =>
    assertAnswered(taskText, prepared, sized(400, 3_000)));

  it("a .env file is prepared or refused in words", () =>
    assertAnswered(
      fc.oneof(envText, envText, fc.uint8Array({ maxLength: 20 })),
      withEnvFile,
      sized(80, 600),
    ));

  it("a value in a .env file arrives as it is, if it has quotes and escapes", async () => {
    const value = fc
      .array(character)
      .map((characters) => characters.join(""))
      .filter((text) => !text.includes("${"));
    const holds = async (text: string) => {
      const escaped = text.replace(/["\\]/g, "\\$&").replaceAll("\r", "\\r");
      deepEqual((await withEnvFile(`A="${escaped}"`)).spec.env, { A: text });
    };
    await fc.assert(fc.asyncProperty(fc.oneof(value, textOf([..."\"'\\n#$ \n\r="], 12)), holds), {
      seed,
      numRuns: sized(40, 200),
    });
  });
});
