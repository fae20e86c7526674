import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { chmodSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { unless } from "../../../../test/lib/needs.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { ensureContainerd } from "../../src/build/containerd.ts";
import { runCommand } from "../../src/machine/command.ts";
import {
  DEBIAN_ARCHITECTURE,
  debianMirror,
  ensureDebianPackage,
  ensureStablePackage,
} from "../../src/tools/debian.ts";

/** An empty cache, and an unsigned mirror in a folder. Its one package has a containerd that runs `script`. */
async function mirrorWith(script: string) {
  const mirror = scratchFolder({
    "dists/trixie/Release": "Codename: trixie\nComponents: main\n",
    "files/DEBIAN/control": "Package: containerd\nVersion: 2\nArchitecture: all\n",
    "files/usr/bin/containerd": `#!/bin/sh\n${script}\n`,
  });
  chmodSync(join(mirror, "files/usr/bin/containerd"), 0o755);
  const file = join(mirror, `containerd_2_${DEBIAN_ARCHITECTURE}.deb`);
  await runCommand("dpkg-deb", ["--nocheck", "--build", join(mirror, "files"), file]);
  const sha256 = hash("sha256", readFileSync(file));
  const pin = { path: "containerd_2", sha256: { amd64: sha256, arm64: sha256 } };
  chmodSync(mirror, 0o755);
  return {
    file,
    pin,
    options: { cacheDir: scratchFolder(), env: { DEKUPER_DEBIAN_MIRROR: `copy:${mirror}/` } },
  };
}

async function build(): Promise<string> {
  const folder = scratchFolder({ containerd: "#!/bin/sh\necho built\n" });
  chmodSync(join(folder, "containerd"), 0o755);
  return folder;
}

const noBuild = (): never => assert.fail("containerd was built");
const outputOf = (folder: string): Promise<string> => runCommand(join(folder, "containerd"), []);
const skip = unless("program:apt-get");

describe("a Debian package", { skip }, () => {
  it("is refused if its hash differs from the pin, and nothing of it stays", async () => {
    const [{ options }, { pin }] = [await mirrorWith("echo changed"), await mirrorWith("echo pinned")];
    await assert.rejects(ensureDebianPackage(pin, options), {
      message: /cannot download containerd from Debian: .*Hash Sum mismatch/,
      hint: /DEKUPER_DEBIAN_MIRROR/,
    });
    assert.deepEqual(readdirSync(join(options.cacheDir, "tools")), []);
  });

  it("of the stable release is refused if the mirror lacks Debian's signature", async () => {
    const { options } = await mirrorWith("");
    await assert.rejects(ensureStablePackage("containerd", options), /is not signed/);
  });

  it("comes from mmdebstrap's mirror by default", { skip: unless("program:mmdebstrap") }, () => {
    assert.match(debianMirror({ PATH: process.env.PATH }), /^https?:\/\/\S+\/debian$/);
    assert.throws(() => debianMirror({}), { hint: /DEKUPER_DEBIAN_MIRROR/ });
  });
});

describe("containerd", { skip }, () => {
  it("is unpacked, without a build", async () => {
    const { options, pin } = await mirrorWith("echo unpacked");
    assert.equal(await outputOf(await ensureContainerd(options, noBuild, pin)), "unpacked\n");
  });

  it("is built once if the pinned version is gone", async () => {
    const { options, pin, file } = await mirrorWith("echo unpacked");
    rmSync(file);
    await ensureContainerd(options, build, pin);
    assert.equal(await outputOf(await ensureContainerd(options, noBuild, pin)), "built\n");
  });

  it("is built if Debian's cannot run on this machine", async () => {
    const { options, pin } = await mirrorWith("echo GLIBC_2.34 not found >&2; exit 1");
    assert.equal(await outputOf(await ensureContainerd(options, build, pin)), "built\n");
  });
});
