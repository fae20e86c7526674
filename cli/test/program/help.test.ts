import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Command } from "commander";
import { runHere } from "../../../test/kit/in-process.ts";
import { runtimeOf } from "../../src/context/handler.ts";
import { buildProgram } from "../../src/program/program.ts";
import { checkCompletion } from "../completion.ts";
import { overlongLines } from "../screen.ts";

const helpOf = async (...words: string[]) =>
  (await runHere([...words, "--help"], { stateDir: "nowhere" })).stdout;

describe("the help", () => {
  it("opens with three examples, groups flags, and hides plumbing", async () => {
    for (const help of [await helpOf(), await helpOf("run")])
      assert.match(help, /^Usage: (.+\n)+\nExamples:\n( {2}dekuper .*\n){3}\n/);
    assert.match(await helpOf("run"), /^Machine:\n {2}--gpu.*^Limits:.*^Providers:.*Ctrl-C/ms);
    assert.match(await helpOf("run"), /^Usage: dekuper run \[options\] -- COMMAND/);
    assert.doesNotMatch(await helpOf(), /^ {2}(supervise|control|ssh-proxy)\b/m);
    assert.equal(await helpOf("ls"), await helpOf("list"));
  });

  it("of every command fits 80 columns", async () => {
    const pathsOf = (command: Command): string[][] => [
      [],
      ...command.commands.flatMap((child) => pathsOf(child).map((path) => [child.name(), ...path])),
    ];
    for (const path of pathsOf(buildProgram(runtimeOf(AbortSignal.abort()))))
      assert.deepEqual(overlongLines(await helpOf(...path)), []);
  });
});

it("bash completes commands and flags", () => checkCompletion("bash"));

describe("a wrong command line", () => {
  const errorOf = async (line: string) => (await runHere(line.split(" "), { stateDir: "nowhere" })).stderr;

  it("ends with the corrected line", async () => {
    for (const [typed, corrected] of [
      ["run --gpu 1 python train.py --epochs 3", "run --gpu 1 -- python train.py --epochs 3"],
      ["plan train.py --epochs 3 --gpu 1", "plan train.py --gpu 1 -- --epochs 3"],
      ["run --memroy 8G -- python a.py", "run --memory 8G -- python a.py"],
      ["shwo train", "show train"],
    ] as const)
      assert.equal((await errorOf(typed)).replace(/.*\nhint: .*dekuper (-- )?/, ""), `${corrected}\n`);
  });

  it("names its command's help if there is no correction, and repeats no secret", async () => {
    assert.match(await errorOf("account deposit --frobnicate"), /account deposit --help`.*\n$/);
    assert.doesNotMatch(await errorOf("run a.py --env API_KEY=0123456789abcdef --epochs 3"), /0123456789/);
  });

  it("may say --network for --market, which the help alone shows", async () => {
    assert.match(await errorOf("list --market gone.json"), /gone\.json/);
    assert.equal(await errorOf("list --network gone.json"), await errorOf("list --market gone.json"));
    assert.doesNotMatch(await helpOf(), /--network/);
  });
});
