import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import manifest from "../../package.json" with { type: "json" };
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { root } from "../lib/run-suite.ts";

/** As ELF numbers them. */
const MACHINES = { amd64: 0x3e, arm64: 0xb7 };

it("the daemon's package has the programs of pods for two architectures", () => {
  const folder = scratchFolder();
  execFileSync(process.execPath, [join(root, "scripts", "pack.ts"), "--to", folder]);
  execFileSync("tar", ["--extract", "--file", `dekuper-node-${manifest.version}.tgz`, "package/agent"], {
    cwd: folder,
  });
  for (const [architecture, machine] of Object.entries(MACHINES))
    for (const program of ["agent", "internet"])
      assert.equal(
        readFileSync(join(folder, "package", "agent", architecture, program)).readUInt16LE(18),
        machine,
      );
});
