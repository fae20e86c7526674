import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { KubeNodeJson, PodJson } from "../../src/cluster/api/kubernetes-api.ts";
import { capacityOf, imagesOf, podResourceRequest } from "../../src/cluster/capacity.ts";
import { sidecarResources } from "../../src/cluster/objects/resources.ts";

const H100 = "NVIDIA-H100-80GB-HBM3";

function aMachine(name: string, allocatable: Record<string, string> = {}, model = ""): KubeNodeJson {
  return {
    metadata: { name, labels: model === "" ? {} : { "nvidia.com/gpu.product": model } },
    status: {
      allocatable: { cpu: "8", memory: "16Gi", "ephemeral-storage": "100Gi", pods: "110", ...allocatable },
    },
  } as KubeNodeJson;
}

function aPodOn(nodeName: string, requests: Record<string, string>, owner = "ReplicaSet"): PodJson {
  const ownerReferences = [{ kind: owner, name: "x", apiVersion: "v1", uid: "u" }];
  return {
    metadata: { ownerReferences },
    spec: { nodeName, containers: [{ name: "main", resources: { requests } }] },
  } as PodJson;
}

describe("what tasks can have of a cluster", () => {
  it("excludes what a pod waits for whose victims are still leaving", () => {
    const containers = [{ name: "main", resources: { requests: { "nvidia.com/gpu": "6" } } }];
    const waiting = { spec: { containers }, status: { nominatedNodeName: "a" } };
    const { free } = capacityOf([aMachine("a", { "nvidia.com/gpu": "8" }, H100)], [waiting], "container");
    assert.equal(free[0]?.gpus, 2);
  });

  it("is what each machine can allocate, less the requests of all pods on it", () => {
    const nodes = [aMachine("a", { "nvidia.com/gpu": "8" }, H100), aMachine("b")];
    const pods = [
      aPodOn("a", { cpu: "1500m", memory: "2Gi", "nvidia.com/gpu": "3" }),
      aPodOn("a", { cpu: "100m", "ephemeral-storage": "1Gi" }, "DaemonSet"),
      aPodOn("elsewhere", { cpu: "8" }),
    ];
    const { free, machines } = capacityOf(nodes, pods, "container");
    const memory = (gib: number) => gib * 1024 - sidecarResources.memoryMiB;
    const storage = (gib: number) => gib * 1024 - sidecarResources.storageMiB;
    const a = { gpuModel: "H100", gpuMemoryMiB: 76_294, storageMiB: storage(99), count: 1 };
    const b = { gpus: 0, gpuModel: "", vCpus: 8, memoryMiB: memory(16), storageMiB: storage(100), count: 1 };
    assert.deepEqual(free, [{ ...a, gpus: 5, vCpus: 6, memoryMiB: memory(14) }, b]);
    assert.deepEqual(machines, [{ ...a, gpus: 8, vCpus: 7, memoryMiB: memory(16) }, b]);
  });

  it("names each kind of machine with their number, the largest first, and what all of the kind have", () => {
    const nodes = [
      aMachine("a", { cpu: "4" }),
      aMachine("b", { memory: "15Gi" }),
      aMachine("c"),
      aMachine("d", { "nvidia.com/gpu": "1" }, H100),
    ];
    const { machines } = capacityOf(nodes, [], "container");
    assert.deepEqual(
      machines.map(({ gpus, vCpus, memoryMiB, count }) => [
        gpus,
        vCpus,
        memoryMiB + sidecarResources.memoryMiB,
        count,
      ]),
      [
        [1, 8, 16_384, 1],
        [0, 8, 15_360, 2],
        [0, 4, 16_384, 1],
      ],
    );
  });

  it("shares a machine among the kinds of GPUs that its kubelet offers", () => {
    const labels = {
      "nvidia.com/gpu.product": H100,
      "nvidia.com/mig-1g.10gb.product": `${H100}-MIG-1g.10gb`,
    };
    const sliced = aMachine("a", { "nvidia.com/gpu": "6", "nvidia.com/mig-1g.10gb": "14" });
    const pods = [aPodOn("a", { "nvidia.com/mig-1g.10gb": "3" })];
    const { free } = capacityOf([{ ...sliced, metadata: { name: "a", labels } }], pods, "container");
    assert.deepEqual(
      free.map(({ gpus, gpuModel, vCpus }) => [gpus, gpuModel, vCpus]),
      [
        [6, "H100", 4],
        [11, "H100-MIG-1g.10gb", 4],
      ],
    );
  });

  it("is never less than nothing, and nothing on a machine that takes no more pods", () => {
    const nodes = [aMachine("a"), aMachine("b", { pods: "1" })];
    const pods = [aPodOn("a", { cpu: "9", memory: "17Gi", "ephemeral-storage": "101Gi" }), aPodOn("b", {})];
    const [a, b] = capacityOf(nodes, pods, "container").free;
    assert.deepEqual(a, { gpus: 0, gpuModel: "", vCpus: 0, memoryMiB: 0, storageMiB: 0, count: 1 });
    assert.equal(b?.vCpus, 0);
  });
});

describe("a pod's requests", () => {
  const cpuOf = (spec: object) => podResourceRequest({ spec } as PodJson, "cpu");
  const container = (cpu: string, more: object = {}) => ({ resources: { requests: { cpu } }, ...more });

  it("are those of its containers together, or of one init container that needs more", () => {
    const containers = [container("1"), container("500m"), {}];
    assert.equal(cpuOf({ containers }), 1.5);
    assert.equal(cpuOf({ containers, initContainers: [container("1")] }), 1.5);
    assert.equal(cpuOf({ containers, initContainers: [container("4"), container("2")] }), 4);
  });

  it("count sidecars all the time, the pod's own number before its containers', and the overhead", () => {
    const sidecar = container("1", { restartPolicy: "Always" });
    const containers = [container("2")];
    assert.equal(cpuOf({ containers, initContainers: [sidecar] }), 3);
    assert.equal(cpuOf({ containers, initContainers: [sidecar, container("3")] }), 4);
    assert.equal(
      cpuOf({ containers, resources: { requests: { cpu: "5" } }, overhead: { cpu: "250m" } }),
      5.25,
    );
  });
});

describe("the images of a cluster", () => {
  const withImages = (...images: string[][]): KubeNodeJson => ({
    status: { images: images.map((names) => ({ names })) },
  });

  it("are those of every machine, under all their names", () => {
    const { names, isComplete } = imagesOf([
      withImages(["a@sha256:1", "a:1"], []),
      withImages(["b@sha256:2"]),
      {},
    ]);
    assert.deepEqual([[...names], isComplete], [["a@sha256:1", "a:1", "b@sha256:2"], true]);
  });

  it("may be more if a kubelet names as many as it does at most", () => {
    const many = (count: number) => withImages(...Array.from({ length: count }, (_, one) => [`i${one}`]));
    assert.equal(imagesOf([many(49)]).isComplete, true);
    assert.equal(imagesOf([many(1), many(50)]).isComplete, false);
  });
});
