/** Installs real packages into an empty cache, on a PATH without Go or a conda client. */
import assert from "node:assert/strict";
import { statSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { findExecutable, runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { goEnvironment } from "../../packages/kubernetes/src/tools/go.ts";
import { ensureTool } from "../../packages/kubernetes/src/tools/install.ts";
import { downloadVerified } from "../../packages/kubernetes/src/tools/micromamba.ts";
import { PLATFORMS } from "../../packages/kubernetes/src/tools/pins.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";

const PATH = scratchFolder();
for (const name of ["sh", "setpriv"])
  symlinkSync(findExecutable([name], process.env) ?? "", join(PATH, name));
const options = { cacheDir: scratchFolder(), env: { ...process.env, PATH, HOME: scratchFolder() } };

it("installs the pinned Go on a machine that has neither Go nor conda", async () => {
  const env = await goEnvironment(options);
  assert.match(await runCommand("go", ["version"], { env }), /^go version go1\.27\.5 /);
  assert.ok(statSync(join(env.GOROOT ?? "", "src")).mode & 0o200, "in a cache that `rm -rf` can clear");
  assert.deepEqual(await goEnvironment({ ...options, env }), {}, "and then uses the one on the PATH");
});

it("installs no package whose checksum differs from the lock", async () => {
  const packages = { "noarch/nomkl-1.0-h5ca1d4c_0.tar.bz2": "0".repeat(64) };
  const locked = Object.fromEntries(Object.values(PLATFORMS).map((platform) => [platform, packages]));
  await assert.rejects(ensureTool({ name: "changed", specs: [], locked }, options), {
    code: "CONDA_FAILED",
    message: /cannot install changed.*SHA256/is,
  });
  await assert.rejects(downloadVerified(new URL("data:,changed"), "0".repeat(64)), /has the checksum/);
});

it("installs by version on a platform without a lock", async () => {
  const prefix = await ensureTool({ name: "unlocked", specs: ["bubblewrap=0.11.1"], locked: {} }, options);
  assert.equal(await runCommand(join(prefix, "bin/bwrap"), ["--version"]), "bubblewrap 0.11.1\n");
});
