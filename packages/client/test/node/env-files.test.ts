import { deepEqual, doesNotMatch, equal, match, rejects } from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { readTaskFile } from "@dekuper/client/node";
import { MAX_TASK_FILE_BYTES } from "@dekuper/protocol";
import { NOT_TEXT, SAVED_BY_EDITORS } from "../../../protocol/test/encodings.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { openFindings } from "../../src/model/findings.ts";
import { readEnvFiles } from "../../src/node/env-files.ts";
import { withEnvFile } from "../prepared.ts";

const envOf = async (content: string | Uint8Array) =>
  (await withEnvFile(content, { SHELLS: "shell", EMPTY: "" })).spec.env;
const taskOf = (content: string | Uint8Array) =>
  readTaskFile(join(scratchFolder({ "a.yaml": content }), "a.yaml"));

describe("a .env file", () => {
  // The values are those of `dotenv_values` in python-dotenv 1.2.4.
  for (const [text, value] of [
    ["A=abc#123", "abc#123"],
    ["export  A = a b  # why", "a b"],
    ["A= # why", ""],
    ["A=#fff", "#fff"],
    ["'A'=1", "1"],
    ['A="{\\"a\\": 1}" # why', '{"a": 1}'],
    ['A="a\\tb\\\\n\\x"', "a\tb\\n\\x"],
    ["A='it\\'s\\n'", "it's\\n"],
    ["A=C:\\new", "C:\\new"],
    ['A="one\r\n# two"', "one\n# two"],
    ["A=`a`", "`a`"],
    ["A=pa$sword$SHELLS$", "pa$sword$SHELLS$"],
    [`B=/data\nA=\${B}/train`, "/data/train"],
    [`A='\${SHELLS}'`, "shell"],
    [`SHELLS=file\nA=\${SHELLS}`, "file"],
    [`A=\${NONE:-a}\${EMPTY:-b}\${NONE:c}\${`, `a\${NONE:c}\${`],
    [`A=1\nA=\${A}2`, "12"],
  ] as const)
    it(`gives ${JSON.stringify(value)} for ${JSON.stringify(text)}`, async () => {
      const task = await withEnvFile(text, { SHELLS: "shell", EMPTY: "" });
      deepEqual([task.spec.env.A, task.warnings], [value, []]);
    });

  it("can use the variables of an earlier file", async () => {
    const folder = scratchFolder({ a: "A=1", b: `A=\${A}2` });
    deepEqual((await readEnvFiles({ envFile: ["a", "b"] }, folder)).values, { A: "12" });
  });

  it("stops the launch at each line that sets nothing, and shows no value", async () => {
    const task = await withEnvFile(`A=1\n\nB: hidden\nhidden\nC=\${NONE}\nD="hidden\nE=2`);
    deepEqual(task.spec.env, { A: "1", C: "", E: "2" });
    deepEqual(
      task.warnings?.map(({ message }) => message.split(": ")[0]),
      [".env:3", ".env:4", ".env:5", ".env:6"],
    );
    deepEqual(new Set(openFindings(task.warnings ?? []).map(({ kind }) => kind)), new Set(["env-not-set"]));
    doesNotMatch(JSON.stringify(task.warnings), /hidden/);
  });

  it("keeps HF_TOKEN on this machine, unless the task lists it, reads it or can reach the Hub", async () => {
    const isSent = async (fields: string) =>
      "HF_TOKEN" in (await withEnvFile("HF_TOKEN=hf_own", {}, fields)).spec.env;
    for (const fields of ["", "network: [pypi.org]"]) equal(await isSent(fields), false, fields);
    for (const fields of [
      "env: [HF_TOKEN]",
      "sendHubToken: true",
      "setup: echo $HF_TOKEN",
      "network: [huggingface.co]",
      'network: ["*"]',
      "network: [hub.example.org]\nenv: { HF_ENDPOINT: https://hub.example.org }",
    ])
      equal(await isSent(fields), true, fields);
  });

  it("is refused at a name that a task cannot have", async () => {
    await rejects(envOf("A=1\nmy.name=2"), { message: /^\.env:2: expected a variable name/ });
    await rejects(envOf("MASTER_PORT=1"), { message: ".env:1: Dekuper sets MASTER_PORT itself." });
  });

  it("is refused if its references double a value again and again", async () => {
    await rejects(envOf(`A=x\n${`A=\${A}\${A}\n`.repeat(100)}`), { message: /^\.env:\d+: the values grow/ });
  });
});

describe("a task file or a .env file", () => {
  it("is read in the encodings and line ends that editors save", async () => {
    for (const save of [...Object.values(SAVED_BY_EDITORS), (text: string) => text.replaceAll("\n", "\r")]) {
      deepEqual(await envOf(save("A=é😀\nB=2\n")), { A: "é😀", B: "2" });
      deepEqual((await taskOf(save("duration: 1m\nenv:\n  A: é😀\n"))).env, { A: "é😀" });
    }
  });

  it("is refused with the line and the cause if it is not text", async () => {
    for (const { save, problem } of Object.values(NOT_TEXT)) {
      await rejects(envOf(save("A=1\n")), { message: problem(".env") });
      await rejects(taskOf(save("duration: 1m\n")), { message: problem(".yaml") });
    }
  });

  it("may have 1 MB, and no more", async () => {
    const full = (text: string) => text.padEnd(MAX_TASK_FILE_BYTES, "#");
    deepEqual(await envOf(full("A=1\n")), { A: "1" });
    equal((await taskOf(full("duration: 1m\n"))).resources.duration, "1m");
    for (const read of [envOf, taskOf])
      await rejects(read(`${full("")}#`), { code: "TASK_FILE_INVALID", message: /the limit is 1 MB/ });
  });

  it("is refused if it never ends", { skip: process.platform === "win32" }, async () => {
    await rejects(readTaskFile("/dev/zero"), /too large/);
    await rejects(readEnvFiles({ envFile: ["/dev/zero"] }, "/"), /too large/);
  });

  it("is not called missing if it is a folder", async () => {
    match(String(await readTaskFile(scratchFolder()).catch(String)), /is a folder/);
  });
});
