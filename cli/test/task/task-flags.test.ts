import assert from "node:assert/strict";
import { homedir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { addResumeFlag } from "../../src/runs/plan/resume-messages.ts";
import { joinUnquotedGpu } from "../../src/task/gpu-flag.ts";
import { applySettingFlags } from "../../src/task/setting-flags.ts";
import { withEnvFlags } from "../../src/task/task-flags.ts";
import { formatRunCommand } from "../../src/task/typed-task.ts";

describe("--env", () => {
  it("wins over the task file, and takes a bare name from the user's environment", () => {
    const file = parseTaskFile("duration: 1h");
    const flags = ["A=b=c", "OWN", "EMPTY="];
    assert.deepEqual(withEnvFlags({ ...file, env: { A: 1, B: 2 } }, flags, { OWN: "x" }).env, {
      A: "b=c",
      B: 2,
      OWN: null,
      EMPTY: "",
    });
    assert.deepEqual(withEnvFlags({ ...file, env: ["A", "B=1"] }, flags, { OWN: "x" }).env, [
      "B=1",
      ...flags,
    ]);
    assert.throws(() => withEnvFlags(file, ["OWN"], {}), { code: "ENV_MISSING", message: /^--env OWN/ });
    assert.throws(() => withEnvFlags(file, ["A", "B"], {}), /--env A: .*\n--env B: /);
    assert.throws(() => withEnvFlags(file, ["=secret"], {}), { code: "USAGE" });
  });
});

describe("the flags for fields", () => {
  const file = parseTaskFile("duration: 1h\ngpu: 1\ncuda: '12.4'\nmemory: 1Gi\nnetwork: [github]");

  it("add exclusions after the file's, and undo the shell's expansion of ~", () => {
    const flags = { excludeOutput: ["!a.tmp", `${homedir()}/data`] };
    const { output } = applySettingFlags({ ...file, output: { exclude: ["*.tmp"] } }, flags, "task.yaml");
    assert.deepEqual(output?.exclude, ["*.tmp", "!a.tmp", "~/data"]);
  });

  it("replace values, and add to lists", () => {
    const flags = { gpu: "2x H100", cpu: "4", memory: "64Gi", storage: "1Ti", workers: "2-4", budget: "40" };
    const { resources, workers, budget, network, image } = applySettingFlags(
      file,
      { ...flags, image: "python:3.13", allowHost: ["huggingface", "github"] },
      "task.yaml",
    );
    assert.deepEqual(
      { ...resources, workers, budget, network, image },
      { ...flags, cuda: "12.4", duration: "1h", network: ["github", "huggingface"], image: "python:3.13" },
    );
    assert.equal(applySettingFlags(file, { gpu: "0" }, "task.yaml").resources.cuda, undefined);
  });

  it("put an input of the project where it is at home, and any other under its last name", () => {
    const inSubfolder = { ...file, inputs: [{ from: "..", to: "" }] };
    const input = ["data/set", "../other", "data/*.bin", "hf://org/model"];
    assert.deepEqual(applySettingFlags(inSubfolder, { input }, join("src", "a.task.yaml")).inputs?.slice(1), [
      { from: "../data/set", to: "data/set" },
      { from: "../../other", to: "other" },
      { from: "../data/*.bin", to: "data" },
      { from: "hf://org/model" },
    ]);
  });

  it("rename the run, also in the suggested command", () => {
    assert.equal(applySettingFlags(file, { name: "SFT_2" }, "task.yaml").name, "sft-2");
    assert.throws(() => applySettingFlags(file, { name: "?" }, "task.yaml"), /--name: got "\?"/);
    assert.equal(formatRunCommand(["trl"], { name: "sft" }, true), "dekuper run --name sft -- trl");
  });

  it("take `--gpu 8x H100` without quotes", () => {
    assert.deepEqual(joinUnquotedGpu(["--gpu", "8x", "H100", "a.py"]), ["--gpu", "8x H100", "a.py"]);
    for (const line of ["--gpu 8x python3 a.py", "--gpu 8x a1.py", "-- tool --gpu 8x H100"])
      assert.deepEqual(joinUnquotedGpu(line.split(" ")), line.split(" "));
  });

  it("are named in their errors", () => {
    for (const [flags, message] of [
      [{ memory: "lots" }, /^--memory: got "lots", expected /],
      [{ workers: "0" }, /^--workers: got "0", expected 1 to/],
      [{ budget: "-1" }, /^--budget: got "-1", expected an amount/],
      [{ excludeOutput: ["../a"] }, /^--exclude-output: got "..\/a", expected a pattern/],
      [{ allowHost: ["https://a.org/b"] }, /^--allow-host: got "https:/],
    ] as const)
      assert.throws(() => applySettingFlags(file, flags, "task.yaml"), { code: "USAGE", message });
  });

  it("stand before the user's own command when it is typed again", () => {
    const again = formatRunCommand(["python", "a b.py"], { gpu: "2", memory: "8Gi" }, true);
    assert.equal(addResumeFlag(again), "dekuper run --resume --gpu 2 --memory 8Gi -- python 'a b.py'");
    assert.equal(addResumeFlag(formatRunCommand(["a.py", "1"], {}, false)), "dekuper run a.py --resume -- 1");
  });
});
