/** Runs test_scripts.py, which tries the recipes' scripts on tiny models. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { usageOf } from "../../packages/tune/src/recipes/usage.ts";
import { whyMissing } from "../releases/history.ts";
import { releases } from "../releases/releases.ts";
import { versionOf } from "../releases/version.ts";
import { recipePython } from "./python.ts";

test("the scripts choose, save and resume the best weights, and continue the saves of 0.5.0", async (t) => {
  const release = releases.find(({ version }) => version === "0.5.0");
  const released = release && !(await whyMissing(release)) ? await versionOf(release) : undefined;
  const { stderr } = await promisify(execFile)(await recipePython(), ["-m", "unittest", "test_scripts"], {
    cwd: import.meta.dirname,
    env: {
      ...process.env,
      OMP_NUM_THREADS: "1",
      TOKENIZERS_PARALLELISM: "false",
      HF_DEACTIVATE_ASYNC_LOAD: "1",
      FOUR_BIT_USAGE: usageOf("chat", ".", { bits: 4 }),
      ...(released && { RELEASED_RECIPES: join(released.folder, "packages/python/recipes") }),
    },
  });
  t.diagnostic(stderr.split("\n").slice(-4).join(" "));
});
