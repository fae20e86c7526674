/** Runs test_scripts.py and test_gguf.py, which try the recipes' scripts on tiny models. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { defaultCacheDir } from "../../packages/kubernetes/src/layout.ts";
import { ensureTool } from "../../packages/kubernetes/src/tools/install.ts";
import { usageOf } from "../../packages/tune/src/recipes/usage.ts";
import { whyMissing } from "../releases/history.ts";
import { releases } from "../releases/releases.ts";
import { versionOf } from "../releases/version.ts";
import { HF_HOME } from "./own-python.ts";
import { recipePython } from "./python.ts";

/** Installs the build of llama.cpp that an export's setup does, once. */
function converter(): Promise<string> {
  const script = readFileSync(
    new URL("../../packages/python/recipes/llama_install.py", import.meta.url),
    "utf8",
  );
  const specs = [`llama.cpp=${/^BUILD = "(\d+)"/m.exec(script)?.[1]}=cpu*`];
  return ensureTool({ name: "llama.cpp", specs, locked: {} }, { cacheDir: defaultCacheDir() });
}

test("the scripts choose, save, resume and export the best weights, and continue the saves of 0.5.0", async (t) => {
  const release = releases.find(({ version }) => version === "0.5.0");
  const released = release && !(await whyMissing(release)) ? await versionOf(release) : undefined;
  const args = ["-m", "unittest", "--durations", "5", "test_scripts", "test_gguf"];
  const { stderr } = await promisify(execFile)(await recipePython(), args, {
    cwd: import.meta.dirname,
    env: {
      ...process.env,
      OMP_NUM_THREADS: "1",
      TOKENIZERS_PARALLELISM: "false",
      HF_DEACTIVATE_ASYNC_LOAD: "1",
      HF_HOME,
      LLAMA_CPP: await converter(),
      TEXT_USAGE: usageOf("text", "."),
      FOUR_BIT_USAGE: usageOf("chat", ".", { bits: 4 }),
      ...(released && { RELEASED_RECIPES: join(released.folder, "packages/python/recipes") }),
    },
  });
  t.diagnostic(stderr.slice(stderr.indexOf("Slowest")));
});
