import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { planComponents, STOP_ORDER } from "../../src/control-plane/components.ts";
import {
  cniConfig,
  containerdConfig,
  corefile,
  kubeletConfig,
  runcOf,
} from "../../src/control-plane/configuration.ts";
import { COMPILED_IN_FOLDERS, clusterLayout } from "../../src/layout.ts";
import { machinesOf } from "../../src/machines.ts";
import { clusterAddresses } from "../../src/network/addresses.ts";
import type { ClusterSettings } from "../../src/settings.ts";
import { phaseOf } from "../../src/status.ts";
import { nextBackoff } from "../../src/supervisor/supervised-process.ts";

function settingsOf(stateDir: string, index: number): ClusterSettings {
  return {
    name: `node-${index}`,
    id: clusterLayout(stateDir).id,
    addresses: clusterAddresses(index),
    gpus: { count: 8, product: "NVIDIA-H100-80GB-HBM3", memoryMiB: 81_559 },
    gang: false,
    internet: true,
    images: [],
    distribution: "source",
    binDir: "/cache/bin",
    cacheDir: "/cache",
    gpuBinDir: "/cache/gpus",
    imageStore: "/cache/store",
  };
}

const firstOf = (...cluster: Parameters<typeof machinesOf>) => machinesOf(...cluster)[0] ?? assert.fail();

const layout = clusterLayout("/state/a");
const settings = settingsOf("/state/a", 0);
const components = planComponents(layout, settings);

describe("the plan of processes", () => {
  it("starts what needs nothing first and the kubelet last of what it needs", () => {
    const needsOf = (name: string) => components.find((component) => component.name === name)?.needs;
    assert.equal(needsOf("etcd"), "nothing");
    assert.equal(needsOf("kube-apiserver"), "nothing");
    assert.equal(needsOf("kube-scheduler"), "api");
    assert.equal(needsOf("kubelet"), "api-and-runtime");
  });

  it("stops every process, the API server before its etcd", () => {
    const order = STOP_ORDER.flat();
    assert.deepEqual(order.toSorted(), components.map(({ name }) => name).sort());
    assert.ok(order.indexOf("kube-apiserver") < order.indexOf("etcd"));
    assert.ok(order.indexOf("kubelet") < order.indexOf("containerd"));
  });

  it("names the feature gate for root in pods only to the Kubernetes that has it", () => {
    const stock = planComponents(layout, { ...settings, distribution: "conda" });
    assert.match(JSON.stringify(stock), /UserNamespacesPodSecurityStandards=true/);
    assert.doesNotMatch(JSON.stringify(components), /UserNamespacesPodSecurityStandards/);
  });

  it("wraps runc only on kernels that cannot id-map a tmpfs", () => {
    assert.deepEqual(
      ["5.19.0", "6.1.0-42-amd64", "6.3.0", "6.12.117+deb13-amd64", "7.0.1"].map((kernel) =>
        runcOf(settings, kernel),
      ),
      [...Array(2).fill("/cache/gpus/tmpfs-runc"), ...Array(3).fill("/cache/bin/runc")],
    );
  });

  it("has the PodGroup API only if it is asked for", () => {
    const flags = (gang: boolean) => JSON.stringify(planComponents(layout, { ...settings, gang }));
    assert.equal(flags(true).split("GenericWorkload=true").length - 1, 3);
    assert.ok(!flags(false).includes("GenericWorkload"));
  });
});

describe("two clusters on one machine", () => {
  it("share no path, name or address in their configuration", () => {
    const other = clusterLayout("/state/b");
    const otherSettings = settingsOf("/state/b", 1);
    const isBound = (path: string) => COMPILED_IN_FOLDERS.some((folder) => path.startsWith(`${folder}/`));
    const paths = Object.values(other);
    for (const value of Object.values(layout).filter((path) => path && !isBound(path)))
      assert.ok(!paths.includes(value), value);
    const written = [
      containerdConfig(other, otherSettings),
      cniConfig(firstOf(other, otherSettings), otherSettings),
      kubeletConfig(firstOf(other, otherSettings), otherSettings),
      corefile(other, otherSettings),
      JSON.stringify(planComponents(other, otherSettings)),
    ].join("\n");
    for (const foreign of [layout.id, "/state/a", "10.213.0.", "10.214.0."])
      assert.ok(!written.includes(foreign), foreign);
  });
});

describe("the state folder", () => {
  it("is refused when unix sockets could not live in it", () => {
    assert.throws(() => clusterLayout(`/${"long".repeat(30)}`), { code: "STATE_PATH_TOO_LONG" });
  });

  it("names the same cluster however it is written", () => {
    assert.equal(clusterLayout("/state/./b/../a/").id, layout.id);
  });
});

describe("what the facts of a cluster mean", () => {
  it("tells a cluster whose supervisor died from one that was stopped", () => {
    assert.equal(phaseOf({ phase: "ready" }, true, true), "ready");
    assert.equal(phaseOf({ phase: "ready" }, false, true), "abandoned");
    assert.equal(phaseOf({ phase: "ready" }, false, false), "stopped");
    assert.equal(phaseOf({ phase: "failed" }, false, false), "failed");
    assert.equal(phaseOf(undefined, false, false), "none");
  });

  it("waits longer each time a process dies young, and starts over once one lived", () => {
    assert.equal(nextBackoff(undefined, 0), 250);
    assert.equal(nextBackoff(250, 100), 500);
    assert.equal(nextBackoff(30_000, 100), 30_000);
    assert.equal(nextBackoff(30_000, 120_000), 250);
  });
});
