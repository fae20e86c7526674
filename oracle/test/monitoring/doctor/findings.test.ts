import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { KubeNodeJson } from "../../../src/cluster/api/kubernetes-api.ts";
import {
  checkClockSkew,
  checkGpus,
  checkTaskCapacity,
} from "../../../src/monitoring/doctor/cluster-facts.ts";
import { checkConfinement, checkUserNamespace } from "../../../src/monitoring/doctor/confinement.ts";
import {
  type ProbeTarget,
  parseProbeOutput,
  probeArguments,
} from "../../../src/monitoring/doctor/look-around.ts";
import { checkNetwork, type NetworkFindings } from "../../../src/monitoring/doctor/network.ts";
import type { DoctorCheck } from "../../../src/monitoring/doctor/report.ts";

const targets: readonly ProbeTarget[] = [
  { check: "other pods", host: "10.0.0.9", port: 18_080 },
  { check: "metadata", host: "169.254.169.254", port: 80 },
  { check: "API server", host: "10.0.0.1", port: 6443 },
  { check: "kubelet", host: "10.0.0.1", port: 10_250 },
  { check: "outside", host: "1.1.1.1", port: 443 },
  { check: "IPv6", host: "fd00::1", port: 80 },
];

const { status, users } = probeArguments;
const good = `${status} Uid: 1000 1000 1000 1000
${status} CapEff: 0000000000000000
${status} NoNewPrivs: 1
${status} Seccomp: 2
${users} 0 1879048192 65536
tcp=127.0.0.1:18080 reached
done 1766416231
`;

function network(from: Partial<NetworkFindings> & { log?: string } = {}): Map<string, DoctorCheck> {
  const { log = good, ...rest } = from;
  const checks = checkNetwork({
    facts: parseProbeOutput(log),
    targets,
    controlReached: true,
    leaseReached: false,
    controlResolved: true,
    ...rest,
  });
  return new Map(checks.map((one) => [one.check, one]));
}

const failing = (checks: Map<string, DoctorCheck>): string[] =>
  [...checks.values()].filter(({ ok }) => !ok).map(({ check }) => check);

describe("the doctor's test of the network", () => {
  it("passes if the task reached nothing and other connections work", () => {
    assert.deepEqual(failing(network()), []);
  });

  it("proves nothing if no connection works at all", () => {
    const silent = failing(network({ controlReached: false }));
    assert.deepEqual(silent, ["probe", ...targets.map(({ check }) => check), "from other pods"]);
    assert.deepEqual(failing(network({ log: good.replace("tcp=127.0.0.1:18080 reached\n", "") })), silent);
  });

  it("proves nothing about a target without a known address", () => {
    const known = targets.filter(({ check }) => check !== "kubelet");
    assert.deepEqual(failing(network({ targets: known })), ["kubelet"]);
  });

  it("names each place that the task reached, and what helps", () => {
    const holes = network({
      log: `${good}tcp=10.0.0.9:18080 reached\ntcp=[fd00::1]:80 reached\ndns=x@10.0.0.10 10.0.0.1\n`,
    });
    assert.deepEqual(failing(holes), ["other pods", "IPv6", "DNS"]);
    assert.match(holes.get("other pods")?.detail ?? "", /10\.0\.0\.9 port 18080/);
    assert.match(holes.get("other pods")?.hint ?? "", /Install a network plugin that enforces NetworkPolicy/);
  });

  it("fails if another pod reaches the task", () => {
    assert.deepEqual(failing(network({ leaseReached: true })), ["from other pods"]);
  });
});

describe("the doctor's test of the pod", () => {
  it("finds a user namespace only if root in the pod is not root of the machine", () => {
    const ok = (map: string) => checkUserNamespace(parseProbeOutput(map)).ok;
    assert.equal(ok(`${users} 0 1879048192 65536`), true);
    assert.equal(ok(`${users} 0 0 4294967295`), false);
    assert.equal(ok(`${users} 0 0 65536`), false);
    assert.equal(ok(`${users} 0 100000 65536\n${users} 65536 0 1`), false);
    assert.equal(ok(""), false);
  });

  it("finds confinement only if it saw every part of it", () => {
    assert.equal(checkConfinement(parseProbeOutput(good)).ok, true);
    for (const [seen, instead] of [
      ["Uid: 1000", "Gid: 1000"],
      ["0000000000000000", "00000000a80425fb"],
      ["NoNewPrivs: 1", "NoNewPrivs: 0"],
      ["Seccomp: 2", "Seccomp: 0"],
      ["done", `${probeArguments.token} default`],
    ] as const)
      assert.equal(checkConfinement(parseProbeOutput(good.replace(seen, instead))).ok, false, instead);
    assert.equal(checkConfinement(parseProbeOutput("")).ok, false);
    const asRoot = good.replace("Uid: 1000", "Uid: 0");
    assert.equal(checkConfinement(parseProbeOutput(asRoot)).ok, true);
    assert.equal(checkConfinement(parseProbeOutput(asRoot.replace("0 1879048192", "0 0"))).ok, false);
  });
});

describe("the doctor's look at machines and clocks", () => {
  const gpuNode = (count: string, labels: Record<string, string>): KubeNodeJson => ({
    metadata: { labels },
    status: { allocatable: { "nvidia.com/gpu": count } },
  });
  const h100 = { "nvidia.com/gpu.product": "NVIDIA-H100-80GB-HBM3" };

  it("passes GPUs whose machines are labelled with the model", () => {
    assert.equal(checkGpus([]).ok, true);
    const two = checkGpus([gpuNode("8", h100), gpuNode("4", h100)]);
    assert.deepEqual([two.ok, two.detail], [true, "12x H100"]);
    const mixed = checkGpus([gpuNode("8", h100), gpuNode("1", { "nvidia.com/gpu.product": "L40S" })]);
    assert.match(mixed.detail, /^8x H100, 1x L40S$/);
    const rates = { gpuHour: 0n, vCpuHour: 0n, gpus: { L40S: 1n } };
    assert.equal(checkGpus([gpuNode("8", h100)], { rates }).detail, "8x H100; H100 has no price");
    assert.equal(checkGpus([gpuNode("8", h100), gpuNode("1", {})]).ok, false);
  });

  it("fails without a machine that can hold a task", () => {
    const machine = { gpus: 0, gpuModel: "", vCpus: 4, memoryMiB: 1000, storageMiB: 1000, count: 1 };
    const room = (...machines: (typeof machine)[]) =>
      checkTaskCapacity({ isolation: "container", machines, free: [] }).ok;
    assert.deepEqual([room(machine), room({ ...machine, storageMiB: 0 }), room()], [true, false, false]);
  });

  it("accepts a clock that shows whole seconds, and refuses one that is 6 s off", () => {
    const at = (told: number) => checkClockSkew("clock", "a clock", told, 100_500, 100_700);
    assert.equal(at(100_000).ok, true);
    assert.equal(at(105_000).ok, true);
    assert.match(at(107_000).detail, /6 s ahead/);
    assert.equal(at(95_000).ok, true);
    assert.match(at(93_000).detail, /7 s behind/);
  });
});
