import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { chmodSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { promisify } from "node:util";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";

it("Python programs are installed once if several suites ask for them at the same time", async () => {
  // This Python makes its environment only when all three have asked.
  const folder = scratchFolder({
    "requirements.txt": "",
    python3: `#!/bin/sh
      echo made >> made
      until [ "$(wc -l < asked)" = 3 ]; do sleep 0.1; done
      mkdir -p "$4/bin" && ln -sf /bin/true "$4/bin/pip"`,
  });
  chmodSync(join(folder, "python3"), 0o755);
  const code = `import { appendFileSync } from "node:fs";
    import { pythonPrograms } from "${import.meta.resolve("../../scripts/python-programs.ts")}";
    appendFileSync("asked", "\\n");
    pythonPrograms("tiny", "requirements.txt");`;
  const env = { PATH: `${folder}:${process.env.PATH}`, XDG_CACHE_HOME: folder };
  const ask = () =>
    promisify(execFile)(process.execPath, ["--input-type=module", "--eval", code], { cwd: folder, env });
  await Promise.all([ask(), ask(), ask()]);
  assert.equal(readFileSync(join(folder, "made"), "utf8"), "made\n");
});
