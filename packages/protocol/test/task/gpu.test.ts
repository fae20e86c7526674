import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { gpuModelOf, isGpuWanted, parseGpu } from "../../src/task/gpu.ts";
import { describeGpu, type Machine, misfitOf } from "../../src/task/resources.ts";
import { refusalWords } from "../../src/wire/refusals.ts";

describe("the short name of a GPU", () => {
  const known: Readonly<Record<string, string>> = {
    "NVIDIA-H100-80GB-HBM3": "H100",
    "NVIDIA-H100-PCIe": "H100",
    "NVIDIA-H100-NVL": "H100",
    "NVIDIA-H200": "H200",
    "NVIDIA-B200": "B200",
    "NVIDIA-GH200-480GB": "GH200",
    "NVIDIA-A100-SXM4-80GB": "A100",
    "NVIDIA-A100-SXM4-40GB-SHARED": "A100",
    "Tesla-V100-SXM2-32GB": "V100",
    "Tesla-T4": "T4",
    "NVIDIA-L40S": "L40S",
    "NVIDIA-A10G": "A10G",
    "NVIDIA-RTX-A6000": "RTX-A6000",
    "Quadro-RTX-8000": "RTX-8000",
    "NVIDIA-GeForce-RTX-4090": "RTX-4090",
    "NVIDIA-RTX-6000-Ada-Generation": "RTX-6000-Ada",
    "NVIDIA-RTX-PRO-6000-Blackwell-Server-Edition": "RTX-PRO-6000-Blackwell",
    "NVIDIA-H100-80GB-HBM3-MIG-1g.10gb": "H100-MIG-1g.10gb",
    "NVIDIA-A100-SXM4-40GB-MIG-1g.5gb-SHARED": "A100-MIG-1g.5gb",
  };
  for (const [product, name] of Object.entries(known))
    it(`is ${name} for ${product}`, () => assert.equal(gpuModelOf(product), name));

  it("stays as it is, so that people can write either", () => {
    for (const name of [...Object.values(known), "", "none"]) assert.equal(gpuModelOf(name), name);
  });

  it("is not empty if the label contains only words that are usually removed", () =>
    assert.equal(gpuModelOf("NVIDIA"), "NVIDIA"));
});

describe("GPUs that a task asks for", () => {
  for (const [text, count, model] of [
    [2, 2, ""],
    ["8x", 8, ""],
    ["H100", 1, "H100"],
    ["8x H100", 8, "H100"],
    ["8xH100", 8, "H100"],
    ["8 H100", 8, "H100"],
    ["H100:8", 8, "H100"],
    ["A100:80GB:2", 2, "A100 80GB+"],
    ["4090", 1, "4090"],
    ["4090 x2", 2, "4090"],
    ["3090 Ti:2", 2, "3090-Ti"],
    ["2x 4060 Ti 16GB", 2, "4060-Ti 16GB+"],
    ["2x RTX 4090", 2, "RTX-4090"],
    ["24GB+", 1, "24GB+"],
    ["2x 24GB", 2, "24GB+"],
    ["24GB..", 1, "24GB+"],
    ["A100-80GB", 1, "A100 80GB+"],
    ["NVIDIA-H100-80GB-HBM3", 1, "H100 80GB+"],
    ["NVIDIA-H100-80GB-HBM3-MIG-1g.10gb", 1, "H100-MIG-1g.10gb"],
    ["H100 or A100 80GB", 1, "H100 or A100 80GB+"],
    ["8x H100, A100", 8, "H100 or A100"],
    [["2x H100", "2x A100"], 2, "H100 or A100"],
    ["none", 0, ""],
    ["any", 1, ""],
  ] as const)
    it(`are ${count} of "${model}" for ${JSON.stringify(text)}`, () =>
      assert.deepEqual(parseGpu(text), { count, model }));

  it("are refused if they are unreadable or ask for several numbers", () => {
    for (const bad of [
      "",
      "0.5",
      "eight",
      "H100!",
      "8x H100 or 4x A100",
      "2000x",
      "2000 H100",
      "2000 x T4",
      "2000 RTX 4090",
      "2000 GPUs",
      ["H100", "any"],
      "24GB..80GB",
    ])
      assert.throws(() => parseGpu(bad), { code: "UNIT_INVALID" }, JSON.stringify(bad));
  });

  it("are compared by name, whatever its case and spaces, and by memory as GPUs are sold", () => {
    const [t4, l4, h100] = [
      { gpuModel: "T4", gpuMemoryMiB: 15_360 },
      { gpuModel: "L4", gpuMemoryMiB: 23_034 },
      { gpuModel: "H100", gpuMemoryMiB: 81_559 },
    ];
    const wanted = (model: string) => [t4, l4, h100].filter((kind) => isGpuWanted(model, kind));
    assert.deepEqual(wanted(""), [t4, l4, h100]);
    assert.deepEqual(wanted("h100"), [h100]);
    assert.deepEqual(wanted("24GB+"), [l4, h100]);
    assert.deepEqual(wanted("T4 or 80GB+"), [t4, h100]);
    assert.deepEqual(wanted("L4 40GB+"), []);
    for (const model of ["4090", "rtx4090", "RTX 4090"])
      assert.ok(isGpuWanted(model, { gpuModel: "RTX-4090" }));
  });

  it("must name the model of a GPU that is offered by name only", () => {
    const kind = { gpuModel: "H100", gpuMemoryMiB: 81_559, isByNameOnly: true };
    const requests = ["", "24GB+", "H100", "H100 80GB+", "24GB+ or H100"];
    assert.deepEqual(
      requests.filter((model) => isGpuWanted(model, kind)),
      requests.slice(2),
    );
  });

  it("are slices only if they are named, and of known memory only if the provider says so", () => {
    const slice = { gpuModel: "H100-MIG-1g.10gb", gpuMemoryMiB: 9_856 };
    assert.deepEqual(
      ["", "8GB+", "H100", slice.gpuModel].map((model) => isGpuWanted(model, slice)),
      [...[false, false, false], true],
    );
    assert.equal(isGpuWanted("24GB+", { gpuModel: "L4" }), false);
  });
});

describe("a request for a GPU by its usual name", () => {
  const requests: Readonly<Record<string, readonly string[]>> = {
    "NVIDIA B300 SXM6 AC": ["B300"],
    "NVIDIA B200": ["B200"],
    "NVIDIA GB200": ["GB200"],
    "NVIDIA H200 NVL": ["H200"],
    "NVIDIA GH200 144G HBM3e": ["GH200"],
    "NVIDIA H20": ["H20"],
    "NVIDIA H20-3e": ["H20 3e"],
    "NVIDIA A10": ["A10"],
    "NVIDIA A10G": ["a10g"],
    "NVIDIA A10-4Q": ["A10-4Q"],
    "NVIDIA A100-PG509-200": ["A100"],
    "NVIDIA A100-SXM4-40GB MIG 1g.5gb": ["A100-MIG-1g.5gb"],
    "NVIDIA A100-SXM4-40GB MIG 2g.10gb": ["A100-MIG-2g.10gb"],
    "NVIDIA A800 40GB Active": ["A800"],
    "NVIDIA L4": ["L4"],
    "NVIDIA L40": ["L40"],
    "NVIDIA L40S": ["L40S"],
    "Tesla V100-DGXS-32GB": ["V100"],
    "Tesla V100S-PCIE-32GB": ["V100S"],
    "NVIDIA T600": ["T600"],
    "NVIDIA T600 Laptop GPU": ["T600 Laptop"],
    "Quadro RTX 6000": ["RTX 6000", "6000"],
    "NVIDIA RTX A6000": ["A6000", "RTX A6000"],
    "NVIDIA RTX 6000 Ada Generation": ["RTX 6000 Ada", "6000 Ada", "RTX6000Ada"],
    "NVIDIA RTX PRO 6000 Blackwell Server Edition": ["RTX PRO 6000", "RTXPRO6000", "pro 6000 blackwell"],
    "NVIDIA RTX PRO 6000 Blackwell Server Edition MIG 1g.24gb": ["RTX-PRO-6000-MIG-1g.24gb"],
    "NVIDIA RTX PRO 4000 Blackwell": ["RTX PRO 4000"],
    "NVIDIA RTX PRO 4000 Blackwell SFF Edition": ["RTX PRO 4000 SFF"],
    "NVIDIA RTX PRO 4000 Blackwell Generation Laptop GPU": ["RTX PRO 4000 Laptop"],
    "NVIDIA GeForce GTX 1080 Ti": ["1080 Ti", "GTX 1080 Ti"],
    "NVIDIA GeForce RTX 3090": ["3090"],
    "NVIDIA GeForce RTX 3090 Ti": ["3090 Ti", "3090ti", "RTX 3090 Ti"],
    "NVIDIA GeForce RTX 4070 Ti": ["4070 Ti"],
    "NVIDIA GeForce RTX 4070 SUPER": ["4070 Super"],
    "NVIDIA GeForce RTX 4070 Ti SUPER": ["4070 Ti Super"],
    "NVIDIA GeForce RTX 4090": ["4090"],
    "NVIDIA GeForce RTX 4090 D": ["4090 D", "4090D"],
    "NVIDIA GeForce RTX 4090 Laptop GPU": ["4090 Laptop"],
    "NVIDIA TITAN RTX": ["Titan RTX"],
    "NVIDIA TITAN V": ["Titan V"],
    // Made up, to stand for future cards.
    "NVIDIA R400 SXM8 LC": ["R400"],
    "NVIDIA RTX PRO 7000 Rubin": ["RTX PRO 7000"],
    "NVIDIA GeForce RTX 6090": ["6090"],
    "NVIDIA GeForce RTX 6090 Ultra": ["6090 Ultra"],
  };
  for (const [product, names] of Object.entries(requests))
    it(`gets ${product}, and no other product`, () => {
      assert.equal(gpuModelOf(product), gpuModelOf(product.replaceAll(" ", "-")), "as in its label");
      for (const name of [...names, gpuModelOf(product)]) {
        const found = Object.keys(requests).filter((one) =>
          isGpuWanted(parseGpu(name).model, { gpuModel: gpuModelOf(one), gpuMemoryMiB: 2 ** 20 }),
        );
        assert.deepEqual(found, [product], name);
      }
    });
});

describe("a GPU's reported memory", () => {
  for (const [gpuModel, sold, next, ...reports] of [
    ["RTX-2080-Ti", 11, 12, 11_019, 11_264],
    ["RTX-4070", 12, 16, 12_282, 12_288],
    ["T4", 16, 20, 15_109, 15_360],
    ["RTX-4000-Ada", 20, 24, 19_195, 20_475],
    ["L4", 24, 32, 22_888, 23_034],
    ["A10G", 24, 32, 22_731, 23_028],
    ["A100", 40, 48, 40_536, 40_960],
    ["L40S", 48, 64, 45_776, 46_068],
    ["H100", 80, 94, 76_294, 81_559],
    ["H100", 94, 141, 95_830],
    ["H200", 141, 180, 134_469, 143_771],
    ["B200", 180, 288, 183_359],
    ["B300", 288, 384, 275_040],
  ] as const)
    it(`counts as ${sold}GB for the ${gpuModel}`, () => {
      for (const gpuMemoryMiB of reports) {
        const kind = { gpuModel, gpuMemoryMiB };
        assert.deepEqual(
          [describeGpu(kind), isGpuWanted(`${sold}GB+`, kind), isGpuWanted(`${next}GB+`, kind)],
          [`${gpuModel} ${sold}GB`, true, false],
        );
      }
    });
});

it("a refusal beside simulated GPUs says what the real card lacks, and how to get the others", () => {
  const size = { vCpus: 8, memoryMiB: 1024, storageMiB: 1024 };
  const real = { ...size, count: 1, gpus: 1, gpuModel: "RTX-4090" };
  const simulated = { ...real, gpus: 8, gpuModel: "H100", isSimulated: true, isByNameOnly: true };
  const refusal = (gpu: string, ...machines: Machine[]): string | undefined => {
    const { count: gpus, model: gpuModel } = parseGpu(gpu);
    const misfit = misfitOf({ ...size, gpus, gpuModel, shmMiB: 0, isolation: "container" }, 1, {
      isolation: "container",
      machines,
    });
    return misfit && refusalWords(misfit);
  };
  const others = "H100 (simulated), which a task must name";
  assert.equal(
    refusal("2", simulated, real),
    `needs 2 GPUs, its largest machine has 1, apart from ${others}`,
  );
  assert.equal(refusal("1", simulated), `needs real GPUs, the node has ${others}`);
  assert.equal(refusal("1", simulated, { ...real, vCpus: 4 }), "needs 8 vCPUs, its largest machine has 4");
  for (const gpu of ["0", "1", "H100:2"]) assert.equal(refusal(gpu, simulated, real), undefined);
});
