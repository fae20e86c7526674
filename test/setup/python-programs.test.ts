import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { chmodSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { promisify } from "node:util";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { root } from "../lib/run-suite.ts";

/** Returns a folder whose `python3` is this script, and a function that asks for programs from there. */
function withPython(script: string) {
  const folder = scratchFolder({ "requirements.txt": "", python3: `#!/bin/sh\n${script}` });
  chmodSync(join(folder, "python3"), 0o755);
  const code = `import { appendFileSync } from "node:fs";
    import { pythonPrograms } from "${import.meta.resolve("../../scripts/python-programs.ts")}";
    appendFileSync("asked", "\\n");
    pythonPrograms("tiny", "requirements.txt");`;
  const env = { PATH: `${folder}:${process.env.PATH}`, XDG_CACHE_HOME: folder };
  const ask = () =>
    promisify(execFile)(process.execPath, ["--input-type=module", "--eval", code], { cwd: folder, env });
  return { folder, ask };
}

it("Python programs are installed once, by the checkout's Python, if several suites ask at the same time", async () => {
  // This Python makes its environment only when all three have asked.
  const { folder, ask } = withPython(`[ "$1" = -c ] && exit
    pwd -P >> "$XDG_CACHE_HOME/made"
    until [ "$(wc -l < "$XDG_CACHE_HOME/asked")" = 3 ]; do sleep 0.1; done
    mkdir -p "$4/bin" && ln -sf /bin/true "$4/bin/pip"`);
  await Promise.all([ask(), ask(), ask()]);
  assert.equal(readFileSync(join(folder, "made"), "utf8"), `${join(root, ".")}\n`);
});

it("a Python that is too old for the programs is refused with the version that they need", async () => {
  await assert.rejects(withPython("exit 1").ask(), /Installing tiny needs Python 3\.\d+ or newer/);
});
