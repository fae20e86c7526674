import { equal, notEqual } from "node:assert/strict";
import { describe, it } from "node:test";
import { isSameWork } from "@dekuper/client";
import { parseTaskFile, type SourceFolder, type TaskSpec } from "@dekuper/protocol";
import { zeroHash } from "viem";
import { bytesFile } from "../../src/data/sources.ts";
import { newSpendingKey } from "../../src/model/keys.ts";
import { asFirstRelease } from "../../src/task/older-formats/first-release.ts";
import { type PreparedTask, prepareTask } from "../../src/task/task.ts";
import { aNetwork } from "../builders.ts";

const settings = { network: aNetwork(), token: { symbol: "dUSD", decimals: 6 }, key: newSpendingKey() };
const taskOf = (lines: string, inputs?: SourceFolder) => {
  const text = `name: x\ntemplate: batch\nresources: { duration: 1m, storage: 5Gi }\n${lines}`;
  return prepareTask({ ...settings, file: parseTaskFile(text, "task.yaml"), inputs });
};
const runOf = async ({ spec, inputs }: PreparedTask, change: Partial<TaskSpec> = {}) => ({
  spec: { ...spec, ...change },
  inputs: await inputs?.sealed(),
});
const folderOf = (path: string, text = "1") => ({ files: [bytesFile(path, new TextEncoder().encode(text))] });

describe("the same work", () => {
  it("includes a run with the command and the output limit of release 0.1.0", async () => {
    const task = await taskOf("command: source env.sh\nsetup: source env.sh");
    const released = {
      command: ["sh", "-c", "source env.sh"],
      setup: "source env.sh",
      output: { maxBytes: 2 ** 30 },
    };
    const run = await runOf(task, released);
    const isSame = async (lines: string) => isSameWork(run, asFirstRelease(await taskOf(lines), run));
    equal(await isSame("command: source env.sh\nsetup: source env.sh"), true);
    equal(await isSame("command: source other.sh\nsetup: source env.sh"), false);
    equal(await isSame("command: source env.sh\nsetup: source other.sh"), false);
    equal(await isSame("command: source env.sh\nsetup: source env.sh\noutput: { maxSize: 4Gi }"), false);
  });

  it("includes a run whose inputs release 0.1.0 has packed into other chunks", async () => {
    const filesWith = (byte: number) => ({
      files: Array.from({ length: 96 }, (_, at) =>
        bytesFile(`${at}`, new Uint8Array(2 ** 16).fill(at + byte)),
      ),
    });
    const run = await runOf(await taskOf("command: ls", filesWith(1)), { output: { maxBytes: 2 ** 30 } });
    const task = await taskOf("command: ls\nproject: p", filesWith(1));
    notEqual((await task.inputs?.sealed())?.content, run.inputs?.content);
    equal(await isSameWork(run, asFirstRelease(task, run)), true);
    equal(await isSameWork(run, asFirstRelease(await taskOf("command: ls", filesWith(2)), run)), false);
  });

  it("does not depend on the project's path, but on the folders from PYTHONPATH if both have some", async () => {
    const file = parseTaskFile(
      "name: x\ntemplate: batch\nresources: { duration: 1m }\ncommand: ls",
      "task.yaml",
    );
    const from = (projectPaths: string[], pythonPath: string[] = []) =>
      prepareTask({
        ...settings,
        file,
        layout: { projectPaths, pythonPath, environments: [], isEnvironment: () => false },
      });
    const run = await runOf(await from(["/home/ada/study"], ["src"]));
    equal(await isSameWork(run, await from(["/Users/ada/study"], ["src"])), true);
    equal(await isSameWork(run, await from([])), true);
    equal(await isSameWork(run, await from(["/home/ada/study"], ["src2"])), false);
  });

  it("includes a run whose image a lab has renewed since, but no other change of the image", async () => {
    const task = await taskOf("command: ls");
    const on = (name: string, digit: string) => ({
      spec: { ...task.spec, image: `${name}@sha256:${digit.repeat(64)}` },
    });
    const [torch, own] = ["lab.dekuper.internal/torch", "ghcr.io/ada/torch"];
    equal(await isSameWork(on(torch, "1"), on(torch, "2")), true);
    equal(await isSameWork(on(torch, "1"), on("lab.dekuper.internal/busybox", "1")), false);
    equal(await isSameWork(on(own, "1"), on(own, "2")), false);
  });

  it("includes a run that resumed an earlier one", async () => {
    const task = await taskOf("command: ls", folderOf("x"));
    const run = await runOf(task, { after: zeroHash, needs: ["restore"], inputBytes: 2 ** 20 });
    equal(await isSameWork(run, task), true);
  });
});
