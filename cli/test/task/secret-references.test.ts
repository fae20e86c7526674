import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { findTask } from "../../src/task/find-task.ts";
import { formatRunCommand } from "../../src/task/typed-task.ts";

const TOKEN = `hf_${"NotReal1".repeat(4)}`;
const typed = (line: string, env: NodeJS.ProcessEnv) =>
  spawnSync("/bin/sh", ["-c", `dekuper() { printf '%s\\n' "$@"; }; ${line}`], { env, encoding: "utf8" });

describe("a suggested command", () => {
  it("names a secret that the shell has, and keeps other values", () => {
    assert.equal(
      formatRunCommand(["a.yaml"], { env: [`HF_TOKEN=${TOKEN}`, "MAX_TOKENS=512"] }, false, {
        HF_TOKEN: TOKEN,
      }),
      "dekuper run a.yaml --env HF_TOKEN --env MAX_TOKENS=512",
    );
  });

  it("has no secret, and gives the same arguments in a shell", () => {
    const shell = { MINE: TOKEN, OTHER: "it's a pa$$word", ONE: "swordfish", TWO: "sailfish" };
    const flags = { env: [`PASSWORD=${shell.OTHER}`], sweep: ["API_KEY=swordfish,sailfish"] };
    for (const args of [["train", "--token", TOKEN], [`HF_TOKEN='${TOKEN}' train "a b"`]]) {
      const line = formatRunCommand(args, flags, true, shell);
      assert.doesNotMatch(line, /NotReal|word|fish/);
      assert.deepEqual(typed(line, shell).stdout.trim().split("\n"), [
        "run",
        "--env",
        ...flags.env,
        "--sweep",
        ...flags.sweep,
        "--",
        ...args,
      ]);
    }
  });

  it("fails with a variable's name instead of sending another secret", () => {
    const shell = { HF_TOKEN: "another-token" };
    const { stdout, stderr } = typed(
      formatRunCommand(["a.yaml"], { env: [`HF_TOKEN=${TOKEN}`] }, false, shell),
      shell,
    );
    assert.equal(stdout, "");
    assert.match(stderr, /HF_TOKEN_2/);
  });
});

it("a generated task file takes a secret argument from the shell", async () => {
  const [folder, shell] = [scratchFolder({ "train.py": "print(1)\n" }), { MINE: TOKEN }];
  const { file, text = "" } = await findTask(["train.py", "--token", TOKEN], { shell }, folder);
  assert.ok(file?.command?.includes(TOKEN));
  assert.doesNotMatch(text, /NotReal/);
  const saved = parseTaskFile(text);
  assert.match(`${saved.command}`, /--token "\$\{MINE:\?\}"$/);
  assert.deepEqual(saved.env, ["MINE"]);
});
