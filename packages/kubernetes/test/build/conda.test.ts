import assert from "node:assert/strict";
import {
  globSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { CONDA_PACKAGES, ensureCondaPrograms } from "../../src/build/conda.ts";
import { runCommand } from "../../src/machine/command.ts";

const folder = mkdtempSync(join(tmpdir(), "dkp-conda-"));
after(() => rmSync(folder, { recursive: true, force: true }));

const PATHS = Object.values(CONDA_PACKAGES).flat();

/** Writes every program into the environment `$prefix`. */
const INSTALL = `for path in ${PATHS.join(" ")}; do
  mkdir -p "$prefix/\${path%/*}"; printf '#!/bin/sh\\necho %s\\n' $path > "$prefix/$path"; chmod +x "$prefix/$path"
done`;

/** A machine with an empty cache, whose only installer runs `script`. The cluster tests use the real one. */
async function machineWith(script: string) {
  const cacheDir = mkdtempSync(join(folder, "cache-"));
  const PATH = mkdtempSync(join(folder, "bin-"));
  const tools = await runCommand("sh", ["-c", "for it in setpriv sh mkdir chmod; do command -v $it; done"]);
  for (const tool of tools.trim().split("\n")) symlinkSync(tool, join(PATH, tool.split("/").at(-1) ?? ""));
  const log = join(PATH, "calls");
  const start = `#!/bin/sh\necho "$@" >> ${log}\nwhile [ "$1" != --prefix ]; do shift; done; prefix=$2`;
  const setScript = (text: string) =>
    writeFileSync(join(PATH, "mamba"), `${start}\n${text}\n`, { mode: 0o755 });
  setScript(script);
  return {
    setScript,
    install: () => ensureCondaPrograms({ cacheDir, env: { PATH } }),
    calls: () => readFileSync(log, "utf8").trim().split("\n"),
    cached: () => readdirSync(join(cacheDir, "kubernetes", "conda")),
  };
}

describe("programs from conda-forge", () => {
  it("come from that channel alone, each package by version and build, and only once", async () => {
    const machine = await machineWith(INSTALL);
    const binDir = await machine.install();
    assert.equal(await runCommand(join(binDir, "ptp"), []), "lib/cni/ptp\n");
    assert.equal(await machine.install(), binDir);
    const [call = "", ...later] = machine.calls();
    assert.deepEqual(later, []);
    assert.match(
      call,
      / --no-deps --override-channels --channel conda-forge --prefix \S+( [\w-]+=[\d.]+=\w+)+$/,
    );
  });

  it("leave neither their downloads nor unused programs on the disk", async () => {
    const machine = await machineWith(
      `set -eu; ${INSTALL}; : > "$prefix/bin/kubeadm"; : > "$CONDA_PKGS_DIRS/a.conda"`,
    );
    const cwd = join(await machine.install(), "..");
    assert.deepEqual(globSync("**/{kubeadm,*.conda}", { cwd }), []);
  });

  it("fail with the installer's words and a way on, leave nothing, and are tried again", async () => {
    const machine = await machineWith(`${INSTALL}; echo "Download error" >&2; exit 1`);
    await assert.rejects(machine.install(), {
      code: "CONDA_FAILED",
      message: "mamba did not install Kubernetes from conda-forge: Download error",
      hint: /DEKUPER_KUBERNETES=source/,
    });
    assert.deepEqual(machine.cached(), []);
    machine.setScript(INSTALL);
    assert.equal(readdirSync(await machine.install()).length, PATHS.length);
  });

  it("fail if the installer reports success but a program is missing", async () => {
    const machine = await machineWith("exit 0");
    await assert.rejects(machine.install(), { code: "CONDA_FAILED", message: /bin\/kube-apiserver/ });
  });
});
