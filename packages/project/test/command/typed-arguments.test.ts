import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { projectFiles } from "../../../client/src/node/project-files.ts";
import { Random } from "../../../client/test/simulation/random.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { commandOf } from "../../src/command/task-command.ts";
import { inferTask } from "../../src/inference/infer-task.ts";

const PRINT = "#!/bin/sh\nprintf '%s\\0' \"$@\"\n";
const scripts = ["print.sh", "-print.sh", "envs/bin/print"].flatMap((path) => [path, `my src/${path}`]);
const root = scratchFolder({
  ...Object.fromEntries(scripts.map((path) => [path, PRINT])),
  "data/a b.csv": "1",
});
for (const path of scripts) chmodSync(join(root, path), 0o755);
const files = { ...projectFiles(root), indexHosts: async () => undefined };

const PROGRAMS = [
  ["printf", "%s\\0"],
  ["print.sh"],
  ["A=a b", "sh", "print.sh"],
  ["envs/bin/print"],
  ["./-print.sh"],
];
/** Text that means something to a shell, to YAML or to Dekuper. None of it does harm if a shell executes it. */
const FRAGMENTS = [
  ..." \t\n\r'\"\\$`*?~#&;|<(){}[]!%=,:@-./\u0001\u007f\u0085\u00a0\u2028\ufeffé“—😀",
  ...["", "a", "3.10", "null", "--", "--out", "--data=", ": ", ":\u00a0", " #", "\r\n", "\\\n", "\n---\n"],
  ...["$HOME", `\${A}`, "$(true)", "$&", "$ON_RESTART", "$SWEEP_ARGS", "$SKYPILOT_NODE_RANK", "{1..3}"],
  ...["data", "./data/", "../", "a//b", "print.sh", "venv/bin/python", "s3://b/k", "/input", `${root}-copy`],
];
const PATHS = ["", "/", "/data", "/data/a b.csv", "/data/*.csv", "/new/{000..9}.tar", "/new/lr=1,bs=2/"];
/** The forms in which programs take paths. */
const FORMS = ["@", "--data=@", "+data.root=@", "--set=data=@", "@,@", "paths=[@, @]", "P=@:@", '{"a": "@"}'];

/** Returns an argument as it is typed, and as the program must get it. */
function anArgument(random: Random): readonly [string, string] {
  if (random.chance(0.2)) {
    const form = random.pick(FORMS).replaceAll("@", () => `@${random.pick(PATHS)}`);
    return [form.replaceAll("@", root), form.replaceAll("@", "/input")];
  }
  const text = random.chance(0.05)
    ? random.pick([`host:${root}/data`, `https://a.invalid/?p=${root}`, `${root}/../other`, `${root} copy/a`])
    : Array.from({ length: random.between(1, 4) }, () => random.pick(FRAGMENTS)).join("");
  return [text, text];
}

it("arguments arrive as typed, unless they are paths into the project", async () => {
  const faults: string[] = [];
  for (let seed = 1; seed <= (process.env.DEKUPER_TEST_FULL ? 1_000 : 80); seed++) {
    const random = new Random(seed);
    const args = Array.from({ length: 12 }, () => anArgument(random));
    const command = [...random.pick(PROGRAMS), ...args.map(([typed]) => typed)];
    try {
      const { file } = await inferTask({ files, command, folder: random.pick(["", "my src"]) });
      const [shell = "", ...words] = commandOf(file)?.words ?? [];
      const got = execFileSync(shell, words, { cwd: root, encoding: "utf8", stdio: "pipe" }).split("\0");
      assert.equal(got.length, args.length + 1);
      for (const [at, [typed, expected]] of args.entries())
        if (got[at] !== expected) faults.push(`seed ${seed}: ${JSON.stringify([typed, got[at]])}`);
    } catch (error) {
      faults.push(`seed ${seed}: ${command[0]}: ${error}`);
    }
  }
  assert.deepEqual(faults, []);
});
