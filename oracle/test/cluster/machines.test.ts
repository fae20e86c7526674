import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Resources } from "@dekuper/protocol";
import type { V1NodeSelectorRequirement } from "@kubernetes/client-node";
import type { KubeNodeJson } from "../../src/cluster/api/kubernetes-api.ts";
import { capacityOf } from "../../src/cluster/capacity.ts";
import { type MachineSelection, whyNotForSale } from "../../src/cluster/objects/for-sale.ts";
import { renderGateway } from "../../src/cluster/objects/gateway.ts";
import { defaultGpuRuntimeClass, gpuKindsOf } from "../../src/cluster/objects/gpus.ts";
import { machinePoolOf } from "../../src/cluster/pools.ts";
import { checkGpus } from "../../src/monitoring/doctor/cluster-facts.ts";
import { agentImage, anOrder, jobOf, node } from "./builders.ts";

const PRODUCT = "nvidia.com/gpu.product";
const GKE = "cloud.google.com/gke-accelerator";

function aMachine(
  name: string,
  labels: Record<string, string>,
  allocatable: Record<string, string> = { "nvidia.com/gpu": "2" },
): KubeNodeJson {
  return {
    metadata: { name, labels: { ...labels, "kubernetes.io/hostname": name } },
    status: { allocatable },
  };
}
const COMPUTE = "nvidia.com/gpu.compute";
const cuda = (minor: number) => ({
  "nvidia.com/cuda.runtime.major": "12",
  "nvidia.com/cuda.runtime.minor": `${minor}`,
});

describe("the GPUs of a machine", () => {
  it("are named by NVIDIA's labels, or else by those of GKE or Karpenter", () => {
    const kindOf = (labels: Record<string, string>) =>
      gpuKindsOf(aMachine("a", labels)).map(({ gpuModel, gpuMemoryMiB }) => `${gpuModel} ${gpuMemoryMiB}`)[0];
    assert.equal(kindOf({ [GKE]: "nvidia-tesla-t4" }), "T4 undefined");
    assert.equal(kindOf({ [GKE]: "nvidia-h100-mega-80gb" }), "H100 76294");
    assert.equal(
      kindOf({ [GKE]: "nvidia-tesla-a100", "cloud.google.com/gke-gpu-partition-size": "1g.5gb" }),
      "A100-MIG-1g.5gb undefined",
    );
    const karpenter = {
      "karpenter.k8s.aws/instance-gpu-name": "l4",
      "karpenter.k8s.aws/instance-gpu-memory": "22888",
    };
    assert.equal(kindOf(karpenter), "L4 22888");
    assert.equal(
      kindOf({ ...karpenter, [PRODUCT]: "NVIDIA-L4", "nvidia.com/gpu.memory": "23034" }),
      "L4 23034",
    );
  });
});

describe("a machine is for sale", () => {
  it("unless its GPUs are shared, or its kubelet offers none of them", () => {
    for (const labels of [
      { [PRODUCT]: "NVIDIA-H100-80GB-HBM3-SHARED" },
      { [PRODUCT]: "Tesla-T4", "nvidia.com/gpu.replicas": "4" },
      { [PRODUCT]: "Tesla-T4", "nvidia.com/gpu.sharing-strategy": "mps" },
      { [GKE]: "nvidia-l4", "cloud.google.com/gke-gpu-sharing-strategy": "time-sharing" },
    ])
      assert.equal(whyNotForSale(aMachine("a", labels)), "has shared GPUs");
    const whole = {
      [PRODUCT]: "Tesla-T4",
      "nvidia.com/gpu.replicas": "1",
      "nvidia.com/gpu.sharing-strategy": "none",
    };
    assert.equal(whyNotForSale(aMachine("a", whole)), undefined);
    assert.equal(whyNotForSale(aMachine("a", whole, { "nvidia.com/gpu": "0" })), "offers none of its GPUs");
  });

  it("if it has the owner's labels, and no taint that pods do not tolerate", () => {
    const tainted = (key: string, effect = "NoSchedule") => ({ spec: { taints: [{ key, effect }] } });
    for (const machine of [{}, tainted("nvidia.com/gpu"), tainted("busy", "PreferNoSchedule")])
      assert.equal(whyNotForSale(machine), undefined);
    assert.equal(whyNotForSale({ spec: { unschedulable: true } }), "is cordoned");
    assert.equal(whyNotForSale(tainted("dedicated", "NoExecute")), "has the taint dedicated");
    assert.equal(whyNotForSale(tainted("dedicated"), { tolerations: ["dedicated"] }), undefined);
    const sale = { nodeSelector: { pool: "rented" } };
    assert.equal(whyNotForSale(aMachine("a", { pool: "own" }), sale), "lacks the label pool=rented");
    assert.equal(whyNotForSale(aMachine("a", { pool: "rented" }), sale), undefined);
  });

  it("unless it offers more GPUs than its labels describe, and then no pod goes there", () => {
    const labels = (count: string) => ({
      [PRODUCT]: "NVIDIA-GeForce-RTX-4090",
      "nvidia.com/gpu.count": count,
    });
    const nodes = [
      aMachine("desk", labels("1")),
      aMachine("rack", labels("2")),
      aMachine("worn", labels("4")),
    ];
    assert.equal(
      checkGpus(nodes).detail,
      "4x RTX-4090; desk is not for sale: it offers 2 GPUs, but its labels describe only 1x RTX-4090",
    );
    assert.match(
      JSON.stringify(jobOf(anOrder({ gpus: 1 }), { nodes }).spec.affinity),
      /hostname","operator":"NotIn","values":\["desk"\]/,
    );
  });

  it("unless tasks' images are for another architecture", () => {
    const grace = aMachine("grace", { [PRODUCT]: "NVIDIA-GB200", "kubernetes.io/arch": "arm64" });
    assert.equal(checkGpus([grace]).detail, "grace is not for sale: it has the architecture arm64");
    assert.equal(checkGpus([grace], { nodeSelector: { pool: "rented" } }).hint, undefined);
  });

  it("without its GPUs if they are not NVIDIA's, and not at all if only DRA offers them", () => {
    const rates = { gpuHour: 1n, vCpuHour: 1n };
    for (const resource of ["amd.com/gpu", "gpu.intel.com/xe"]) {
      const { detail, hint } = checkGpus([aMachine("a", {}, { [resource]: "8" })], { rates });
      assert.equal(detail, `a offers ${resource}, so only its processors are for sale`);
      assert.match(hint ?? "", /supports only NVIDIA/);
    }
    for (const labels of [{ [PRODUCT]: "NVIDIA-B200" }, {}])
      assert.match(checkGpus([aMachine("a", labels, {})], { rates }).hint ?? "", /cannot use DRA/);
  });

  it("to gateways as to workers", () => {
    const options = {
      agentImage,
      userNamespaces: true,
      nodeSelector: { pool: "rented" },
      tolerations: ["dedicated"],
    };
    const gateway = renderGateway(node, anOrder(), { ...options, machines: [], token: "" }).spec?.template
      .spec;
    for (const pod of [jobOf(anOrder(), options).spec, gateway]) {
      assert.deepEqual(pod?.nodeSelector, {
        pool: "rented",
        "kubernetes.io/arch": process.arch.replace("x64", "amd64"),
      });
      assert.deepEqual(
        pod?.tolerations?.slice(0, 2).map(({ key }) => key),
        ["nvidia.com/gpu", "dedicated"],
      );
    }
  });
});

describe("the machines on which a worker may run", () => {
  const withRdma = { "nvidia.com/gpu": "8", "rdma/ib": "1" };
  const nodes = [
    aMachine("sxm", { [PRODUCT]: "NVIDIA-H100-80GB-HBM3", fabric: "a", ...cuda(8) }, withRdma),
    aMachine("old", { [PRODUCT]: "NVIDIA-H100-80GB-HBM3", fabric: "b", ...cuda(2) }, withRdma),
    aMachine("pcie", { [PRODUCT]: "NVIDIA-H100-PCIe", [`${COMPUTE}.major`]: "9", [`${COMPUTE}.minor`]: "0" }),
    aMachine(
      "sliced",
      { "nvidia.com/mig-1g.10gb.product": "NVIDIA-H100-80GB-HBM3-MIG-1g.10gb", [PRODUCT]: "NVIDIA-H100-NVL" },
      { "nvidia.com/mig-1g.10gb": "7" },
    ),
    aMachine("l4", { [GKE]: "nvidia-l4" }),
    aMachine("shared", { [GKE]: "nvidia-l4", "cloud.google.com/gke-gpu-sharing-strategy": "time-sharing" }),
    aMachine("plain", {}, {}),
  ];
  const rdma = { resource: "rdma/ib", devices: 1, network: "rdma/ib-net", fabricLabel: "fabric" };
  const podOf = (resources: Partial<Resources>, poolsLike?: string, sale: MachineSelection = {}) => {
    const like = nodes.filter(({ metadata }) => metadata?.name === poolsLike);
    const pools =
      poolsLike === undefined
        ? undefined
        : capacityOf(like, [], "container", sale).machines.map(machinePoolOf);
    return jobOf({ ...anOrder(resources), pools }, { ...sale, nodes });
  };
  const holds = (
    { key, operator, values = [] }: V1NodeSelectorRequirement,
    labels: Record<string, string> = {},
  ) =>
    operator === "DoesNotExist"
      ? !(key in labels)
      : values.includes(labels[key] ?? "") === (operator === "In");
  const namesFor = (...request: Parameters<typeof podOf>) => {
    const { nodeSelectorTerms = [] } =
      podOf(...request).spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? {};
    return nodes
      .filter(({ metadata }) =>
        nodeSelectorTerms.some((term) => term.matchExpressions?.every((one) => holds(one, metadata?.labels))),
      )
      .map(({ metadata }) => metadata?.name)
      .join(" ");
  };

  it("have the ordered model, memory and CUDA, and never shared GPUs", () => {
    assert.equal(namesFor({ gpus: 2, gpuModel: "H100" }), "sxm old pcie");
    assert.equal(namesFor({ gpus: 1, gpuModel: "A100 or 24GB+" }), "sxm old");
    assert.equal(namesFor({ gpus: 1, gpuModel: "L4" }), "l4");
    assert.equal(namesFor({ gpus: 1 }), "sxm old pcie l4");
    assert.equal(namesFor({ gpus: 1, cuda: "12.4" }), "sxm");
    assert.equal(namesFor({ gpus: 1, capability: "8.0" }), "pcie");
    assert.equal(namesFor({ gpus: 1, capability: "5.0-8.9" }), "");
    assert.equal(namesFor({ gpus: 1, gpuModel: "B200" }), "");
  });

  it("can have slices, under the name that the kubelet offers", () => {
    const request = { gpus: 1, gpuModel: "H100-MIG-1g.10gb" };
    assert.deepEqual(
      [namesFor(request), podOf(request).main.resources?.limits?.["nvidia.com/mig-1g.10gb"]],
      ["sliced", "1"],
    );
  });

  it("are only those that its price covers, also without GPUs", () => {
    assert.equal(namesFor({ gpus: 1 }, "l4"), "l4");
    assert.equal(namesFor({}, "plain"), "plain");
    assert.equal(namesFor({}, "pcie"), "pcie");
  });

  it("are on one fabric if it asks for RDMA, and only then it gets device and network", () => {
    const extrasOf = (request: Partial<Resources>) => {
      const { main, job } = podOf({ gpus: 8, ...request }, "old", { rdma });
      return [
        main.resources?.limits?.["rdma/ib"],
        job.template.metadata?.annotations?.["k8s.v1.cni.cncf.io/networks"],
      ];
    };
    assert.equal(namesFor({ gpus: 8, interconnect: "rdma" }, "old", { rdma }), "old");
    assert.deepEqual(extrasOf({ interconnect: "rdma" }), ["1", "rdma/ib-net"]);
    assert.deepEqual(extrasOf({}), [undefined, undefined]);
    assert.ok(
      capacityOf(nodes, [], "container").machines.every(({ interconnect }) => interconnect === undefined),
    );
  });
});

it("GPU pods name the RuntimeClass nvidia, unless the kubelets report that its handler is missing", () => {
  const classOf = (...machines: string[][]) =>
    defaultGpuRuntimeClass(
      machines.map((names) => ({
        status: { allocatable: { "nvidia.com/gpu": "1" }, runtimeHandlers: names.map((name) => ({ name })) },
      })),
    );
  assert.equal(classOf(["", "runc"]), "");
  for (const machines of [[], [[]], [["runc", "nvidia"]], [["runc"], ["nvidia"]]])
    assert.equal(classOf(...machines), "nvidia");
});
