/** `dekuper.torch` runs with the torch of the task's image. The local image has 2.6; these are the oldest and a new one. */
import { execFile } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { promisify } from "node:util";
import { findConda } from "../../packages/kubernetes/src/build/conda.ts";
import { root } from "../lib/run-suite.ts";

const run = promisify(execFile);
const conda = findConda(process.env);
const options = { skip: conda === undefined && "needs micromamba, mamba or conda", timeout: 1_800_000 };

for (const [torch, python] of [
  ["1.13.1", "3.8"],
  ["2.13.0", "3.12"],
])
  it(`dekuper.torch passes its tests with torch ${torch} and Python ${python}`, options, async (t) => {
    const folder = await mkdtemp(join(tmpdir(), "dekuper-torch-"));
    t.after(() => rm(folder, { recursive: true, force: true }));
    const [prefix, library] = [join(folder, "env"), join(root, "packages/python")];
    const create = ["create", "--yes", "--override-channels", "--channel", "conda-forge", "--prefix", prefix];
    await run(conda ?? "", [...create, `pytorch=${torch}=cpu*`, `python=${python}`], { maxBuffer: 2 ** 26 });
    await run(join(prefix, "bin/python"), ["-B", "-m", "unittest"], {
      cwd: join(library, "test"),
      env: { ...process.env, PYTHONPATH: library, OMP_NUM_THREADS: "1", TMPDIR: folder },
    });
  });
