import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { BINARY_RECIPES } from "../../src/build/binary-recipes.ts";
import { chooseDistribution, type DistributionFacts } from "../../src/build/distribution.ts";
import { clusterLayout } from "../../src/layout.ts";
import { writeJson } from "../../src/settings.ts";
import { existingCluster } from "../../src/start.ts";
import { pinnedVersion } from "./pinned-version.ts";

const folder = mkdtempSync(join(tmpdir(), "dkp-choice-"));
after(() => rmSync(folder, { recursive: true, force: true }));

/** A machine whose PATH has one program. */
function machineWith(program: string, env: NodeJS.ProcessEnv = {}): DistributionFacts {
  const PATH = mkdtempSync(join(folder, "bin-"));
  writeFileSync(join(PATH, program), "", { mode: 0o755 });
  return { arch: "x64", env: { PATH, ...env } };
}

/** A state folder with these settings. */
function stateWith(settings: object, hasData = true): DistributionFacts["existing"] {
  const layout = clusterLayout(mkdtempSync(join(folder, "state-")));
  if (hasData) mkdirSync(join(layout.etcdDir, "member"), { recursive: true });
  writeJson(layout.clusterFile, settings);
  return existingCluster(layout);
}

describe("a new cluster's Kubernetes", () => {
  it("comes from conda-forge, also if no conda client is installed", () => {
    assert.equal(chooseDistribution({}, machineWith("pip")), "conda");
  });

  it("is built on a processor that has no pinned packages", () => {
    assert.equal(chooseDistribution({}, { ...machineWith("conda"), arch: "arm64" }), "source");
  });

  it("is built if the variable, the option or PodGroups ask for it", () => {
    assert.equal(chooseDistribution({}, machineWith("conda", { DEKUPER_KUBERNETES: "source" })), "source");
    const machine = machineWith("conda", { DEKUPER_KUBERNETES: "conda" });
    assert.equal(chooseDistribution({ distribution: "source" }, machine), "source");
    assert.equal(chooseDistribution({ gang: true }, machine), "source");
  });

  it("is refused if the settings cannot be met", () => {
    const code = "SETTING_INVALID";
    assert.throws(() => chooseDistribution({}, machineWith("conda", { DEKUPER_KUBERNETES: "newest" })), {
      code,
      message: /"newest"/,
      hint: /conda or source/,
    });
    const machine = machineWith("conda");
    assert.throws(() => chooseDistribution({ distribution: "conda", gang: true }, machine), { code });
    assert.throws(() => chooseDistribution({ distribution: "conda" }, { ...machine, arch: "arm64" }), {
      code,
    });
  });
});

it("the source build reports the versions that it pins", () => {
  const reported = BINARY_RECIPES.flatMap(({ variables }) => variables.map((one) => one.split("=")[1]));
  const kubernetes = pinnedVersion("control-plane", "k8s.io/kubernetes");
  const containerd = pinnedVersion("containerd", "github.com/containerd/containerd/v2");
  assert.deepEqual(
    new Set(reported),
    new Set([kubernetes, ...kubernetes.slice(1).split(".", 2), containerd]),
  );
});

describe("an existing cluster", () => {
  it("is never downgraded, also if it is of release 0.1.0, which records no distribution", () => {
    for (const settings of [{}, { distribution: "source" }]) {
      const facts = { ...machineWith("conda"), existing: stateWith(settings) };
      assert.equal(chooseDistribution({}, facts), "source");
      assert.equal(chooseDistribution({ distribution: "conda" }, facts), "source");
    }
  });

  it("keeps conda-forge's Kubernetes, and refuses to skip versions", () => {
    const facts = { ...machineWith("pip"), existing: stateWith({ distribution: "conda" }) };
    assert.equal(chooseDistribution({}, facts), "conda");
    assert.throws(() => chooseDistribution({ distribution: "source" }, facts), {
      hint: /remove that cluster/,
    });
  });

  it("counts as new if its start failed before it had data", () => {
    assert.equal(stateWith({ distribution: "conda" }, false), undefined);
  });
});
