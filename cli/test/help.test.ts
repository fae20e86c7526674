import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Command } from "commander";
import { runHere } from "../../test/kit/in-process.ts";
import { buildProgram } from "../src/program.ts";
import { runtimeOf } from "../src/run.ts";
import { checkCompletion } from "./completion.ts";
import { overlongLines } from "./screen.ts";

const helpOf = async (...words: string[]) =>
  (await runHere([...words, "--help"], { stateDir: "nowhere" })).stdout;

describe("the help", () => {
  it("opens with three examples, groups flags, and hides plumbing", async () => {
    for (const help of [await helpOf(), await helpOf("run")])
      assert.match(help, /^Usage: .*\n\nExamples:\n( {2}dekuper .*\n){3}\n/);
    assert.match(await helpOf("run"), /^Machine:\n {2}--gpu.*^Limits:.*^Providers:.*Ctrl-C/ms);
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
