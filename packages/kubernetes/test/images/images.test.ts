import assert from "node:assert/strict";
import { chmodSync, cpSync, globSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { PROGRAMS, writeAgentLayer } from "../../src/images/agent-layer.ts";
import { ensureImage } from "../../src/images/ensure-image.ts";
import { readArchive } from "../../src/images/oci-archive.ts";
import { torchArguments, torchContents } from "../../src/images/torch-layer.ts";
import { runCommand } from "../../src/machine/command.ts";

const folder = mkdtempSync(join(tmpdir(), "dkp-images-"));

describe("the agent's image", () => {
  after(() => rmSync(folder, { recursive: true, force: true }));

  it("holds our programs and the Python package, and is the same each time", async () => {
    for (const name of PROGRAMS.programs) writeFileSync(join(folder, name), "the program");
    const layers = ["one.tar", "two.tar"].map((name) => join(folder, name));
    for (const layer of layers) await writeAgentLayer(folder, layer);
    const listed = await runCommand("tar", ["--list", "--verbose", "--file", layers[0] ?? ""]);
    assert.match(
      listed,
      /^-rwxr-xr-x 0\/0 +11 .* agent\n-rwxr-xr-x 0\/0 +11 .* internet\n(-rw-r--r-- .* python\/dekuper\/.*\.py\n)+$/,
    );
    await runCommand("cmp", layers);
  });
});

describe("the torch image", () => {
  it("can be begun before any npm package is installed, and then uses that layer", async () => {
    const home = scratchFolder({
      "package.json": '{ "type": "module" }',
      // The real build needs root and minutes. Its output is its last argument but one.
      "bin/unshare": '#!/bin/sh\nshift $(($# - 2)); mkdir "$1"; echo begun early > "$1/file"',
      "bin/mmdebstrap": "",
      "as-root.js": "process.getuid = () => 0;",
    });
    for (const name of ["unshare", "mmdebstrap"]) chmodSync(join(home, "bin", name), 0o755);
    cpSync(new URL("../../src", import.meta.url), join(home, "kubernetes/src"), { recursive: true });
    cpSync(
      new URL("../../../protocol/src/node/host", import.meta.url),
      join(home, "protocol/src/node/host"),
      { recursive: true },
    );
    const env = {
      PATH: `${home}/bin:${process.env.PATH}`,
      XDG_CACHE_HOME: home,
      DEKUPER_DEBIAN_MIRROR: "unused",
    };
    const args = [
      "--import",
      join(home, "as-root.js"),
      join(home, "kubernetes/src/images/torch-head-start.ts"),
    ];
    const headStart = () => runCommand(process.execPath, args, { env });
    await headStart();
    const { tar } = await ensureImage("torch", { cacheDir: join(home, "dekuper") });
    assert.match(await runCommand("tar", ["-xO"], { input: readArchive(tar) }), /begun early/);
    await headStart();
    assert.deepEqual(globSync(join(home, "dekuper/**/*.tar*")), [tar]);
  });

  it("is known by its packages, whatever mirror and checkout made it", () => {
    const contents = torchContents();
    assert.match(contents, /^accelerate==\S+ --hash=/m);
    assert.ok(torchArguments("MIRROR", "OUT").includes("MIRROR"));
    assert.ok(!contents.includes(import.meta.dirname.replace(/packages\/kubernetes\/test\/images$/, "")));
  });
});
