import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import { catalogue } from "@dekuper/protocol";
import type { Command } from "commander";
import { runtimeOf } from "../../cli/src/context/handler.ts";
import { buildProgram } from "../../cli/src/program/program.ts";
import { oracleSettings } from "../../oracle/src/config/settings.ts";
import taskSchema from "../../packages/protocol/task.schema.json" with { type: "json" };
import { files, read } from "../docs/checkout.ts";
import { unless } from "../lib/needs.ts";
import { root } from "../lib/run-suite.ts";
import * as documented from "./documented-names.ts";

const { wordsOf } = documented;

function assertHas(list: string, present: Iterable<string | undefined>, owner = "the checkout"): void {
  const names = new Set(present);
  const missing = wordsOf(list).filter((name) => !names.has(name));
  assert.ok(missing.length === 0, `Documented, but missing in ${owner}: ${missing.join(", ")}`);
}

/** Returns what `pattern` matches in the product's source files whose paths match `paths`. */
const matchesIn = (paths: RegExp, pattern: RegExp): string[] =>
  [...files]
    .filter((path) => paths.test(path) && !/(^|\/)test\/|_test\.go$/.test(path))
    .flatMap((path) => read(path).match(pattern) ?? []);

interface JsonSchema {
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | boolean;
  readonly anyOf?: readonly JsonSchema[];
}

function fieldsOf({ properties, additionalProperties, anyOf = [] }: JsonSchema): string[] {
  const fields = {
    ...properties,
    ...(typeof additionalProperties === "object" && { "*": additionalProperties }),
  };
  return [
    ...anyOf.flatMap(fieldsOf),
    ...Object.entries(fields).flatMap(([key, field]) => [
      key,
      ...fieldsOf(field).map((inner) => `${key}.${inner}`),
    ]),
  ];
}

/** Prints the parameters of each name in its arguments. */
const PRINT_PARAMETERS = `
import dekuper, inspect, json, operator, sys
print(json.dumps({name: list(inspect.signature(operator.attrgetter(name)(dekuper)).parameters) for name in sys.argv[1:]}))`;

describe("the checkout has all documented", () => {
  it("commands and flags", () => {
    const program = buildProgram(runtimeOf(AbortSignal.abort()));
    const childOf = ({ commands }: Command, word: string): Command =>
      commands.find((child) => [child.name(), ...child.aliases()].includes(word)) ??
      assert.fail(`The documented command \`${word}\` is missing.`);
    for (const [name, flags] of Object.entries(documented.COMMANDS)) {
      const { options } = wordsOf(name).reduce(childOf, program);
      assertHas(
        flags,
        options.flatMap(({ long, short }) => [long, short]),
        `dekuper ${name}`,
      );
    }
  });

  it("task fields", () => assertHas(documented.TASK_FIELDS, fieldsOf(taskSchema as JsonSchema)));

  it("node settings", () => {
    const keys = oracleSettings().map(({ key }) => key);
    assertHas(documented.NODE_SETTINGS, keys);
  });

  it("error codes", () => assertHas(documented.ERROR_CODES, Object.keys(catalogue)));

  it("exports", async () => {
    for (const [entry, names] of Object.entries(documented.EXPORTS))
      assertHas(names, Object.keys(await import(entry)), entry);
  });

  it("functions of Python, with their parameters", { skip: unless("python") }, () => {
    const args = ["-B", "-c", PRINT_PARAMETERS, ...Object.keys(documented.PYTHON)];
    const found = JSON.parse(`${execFileSync("python3", args, { cwd: join(root, "packages/python") })}`);
    for (const [name, parameters] of Object.entries(documented.PYTHON))
      assertHas(parameters, found[name], `dekuper.${name}`);
    for (const [file, names] of Object.entries(documented.PYTHON_IN_PODS))
      assertHas(names, read(`packages/python/dekuper/${file}`).match(/(?<=^class |")\w+/gm) ?? [], file);
  });

  it("environment variables in its source", () => {
    assertHas(documented.VARIABLES, matchesIn(/\.(ts|mjs|go|py)$/, /\b[A-Z][A-Z_]+\b/g));
  });

  // This notices a rare key's removal. The tests of stored data and of the upgrade compare real answers.
  it("JSON keys as properties in its source", () => {
    const paths = /^(cli|devnet\/market|packages\/(protocol|project|client|tune))\/src\/.*\.ts$/;
    const properties = matchesIn(paths, /(?<=^ *|readonly |[{,;] )\w+(?=\??:|,| \})/gm);
    for (const keys of Object.values(documented.JSON_KEYS)) assertHas(keys, properties);
  });
});

describe("the SDK exports", () => {
  const entries = ["index.ts", "node/index.ts"].map((path) => read(`packages/client/src/${path}`)).join("");

  it("only what its README shows", () => {
    const code =
      read("packages/client/README.md")
        .match(/```.*?```|`.*?`/gs)
        ?.join(" ") ?? "";
    const names: string[] =
      entries
        .match(/(?<=^export (type )?\{)[^}]*/gm)
        ?.join()
        .match(/\b(?!type\b)\w+/g) ?? [];
    assert.ok(names.includes("connect"));
    assertHas(names.join(" "), code.replace(/^import .*$/gm, "").match(/\w+/g) ?? [], "the README");
  });

  it("each name as it is declared, without an alias or a deprecation", () => {
    assert.doesNotMatch(entries, /\w as \w|^export (const|function|\*|type \w)/m);
    assert.deepEqual(matchesIn(/\.tsx?$/, /@deprecated/g), []);
  });
});
