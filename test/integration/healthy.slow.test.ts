/** Twenty healthy programs, ten of them public, run under the pod's agent. `agent/cmd/agent/healthy_test.go` lists them. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { ensureLightImage } from "../../devnet/light/src/images/images.ts";
import { defaultCacheDir } from "../../packages/kubernetes/src/layout.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { Program } from "../kit/program.ts";
import { sized } from "../kit/sizes.ts";

const FOLDER = join(import.meta.dirname, "healthy");

it("no healthy program comes near an alarm", async (t) => {
  const { folder: torch = "" } = await ensureLightImage("torch", { cacheDir: defaultCacheDir() });
  const venv = scratchFolder();
  await new Program(join(torch, "bin/python"), ["-m", "venv", "--system-site-packages", venv]).output();
  const install = ["install", "--quiet", "--no-compile", "-r", join(FOLDER, "requirements.txt")];
  await new Program(join(venv, "bin/pip"), install).output();

  // In a network of their own, the programs reach nothing, and the machine's traffic cannot pass for their progress.
  const test = "go -C agent test ./cmd/agent -tags=healthy -run=HealthyProgram -parallel=20 -count=1 -v";
  const env = {
    HEALTHY_VENV: venv,
    HEALTHY_PAUSES: join(FOLDER, "pauses.py"),
    HEALTHY_BUSY_DURATION: sized("50s", "150s"),
  };
  const output = await new Program("unshare", ["--net", "sh", "-c", `ip link set lo up && ${test}`], {
    env,
  }).output();
  t.diagnostic(output);
  assert.equal(output.match(/^ +--- PASS/gm)?.length, 20);
});
