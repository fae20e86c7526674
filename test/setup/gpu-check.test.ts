import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { chmodSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { root } from "../lib/run-suite.ts";

/** Runs a command with these shell scripts in place of programs. */
function runWith(programs: Record<string, string>, file: string, ...args: string[]) {
  const scripts = Object.entries(programs).map(([name, text]) => [name, `#!/bin/sh\n${text}`]);
  const folder = scratchFolder(Object.fromEntries(scripts));
  for (const name in programs) chmodSync(join(folder, name), 0o755);
  const env = { ...process.env, DEKUPER_REAL_GPUS: "all", PATH: `${folder}:${process.env.PATH}` };
  return spawnSync(file, args, { encoding: "utf8", env, cwd: root });
}

const { scripts } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const main: string = scripts["test:gpu"].split(" ").at(-1);

it("npm run test:gpu fails without a GPU, and says so", () => {
  const { status, stdout } = runWith({ "nvidia-smi": "exit 9" }, process.execPath, main);
  assert.equal(status, 1);
  assert.match(stdout, /^no real GPU: nvidia-smi fails: it ends with 9\. Install NVIDIA's driver/);
});
