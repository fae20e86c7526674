import assert from "node:assert/strict";
import { it } from "node:test";
import type { Command } from "commander";
import { runtimeOf } from "../../src/context/handler.ts";
import { buildProgram } from "../../src/program/program.ts";

const program = (): Command => buildProgram(runtimeOf(AbortSignal.abort()));

function optionsAfter(path: readonly string[], ...words: string[]): Record<string, unknown> {
  const command = path.reduce(
    (at, name) => at.commands.find((one) => one.name() === name) as Command,
    program(),
  );
  command.parseOptions(words);
  return command.opts();
}

function* flagsBelow(command: Command, path: readonly string[] = []): Generator<[readonly string[], string]> {
  for (const { long = "", required, optional } of command.options)
    if (required || optional) yield [path, long];
  for (const child of command.commands) yield* flagsBelow(child, [...path, child.name()]);
}

it("no option of any command drops the first of two values", () => {
  let refused = 0;
  for (const [path, flag] of flagsBelow(program()))
    try {
      const lists = Object.values(optionsAfter(path, `${flag}=a`, `${flag}=b`)).filter(Array.isArray);
      assert.deepEqual(lists, [["a", "b"]], `${path.join(" ")} ${flag}`);
    } catch (error) {
      assert.equal(
        (error as Error).message,
        `${flag.replace("--network", "--market")} takes one value, and was given twice.`,
      );
      refused++;
    }
  assert.ok(refused > 100);
});

it("--market and --network are one option", () => {
  assert.throws(() => optionsAfter([], "--market=a", "--network=b"), { code: "USAGE" });
});

it("the same value twice, and a flag that names none, drop nothing", () => {
  assert.equal(optionsAfter(["run"], "--gpu=1", "--gpu=1").gpu, "1");
  assert.equal(optionsAfter(["run"], "--resume=a", "--resume").resume, "a");
  assert.equal(optionsAfter(["run"], "--resume", "--resume=a").resume, "a");
});
