import { execFile } from "node:child_process";
import { join } from "node:path";
import { it } from "node:test";
import { promisify } from "node:util";
import { recipePython } from "../recipes/python.ts";

it("Trainer and Lightning train one model with the callbacks of dekuper.torch", async (t) => {
  const cwd = join(import.meta.dirname, "../../packages/python/test");
  const env = { ...process.env, OMP_NUM_THREADS: "1", PYTHONPATH: join(cwd, "..") };
  const args = ["-m", "unittest", "--durations", "5", "frameworks"];
  const { stderr } = await promisify(execFile)(await recipePython(), args, { cwd, env });
  t.diagnostic(stderr.slice(stderr.indexOf("Slowest")));
});
