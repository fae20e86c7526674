import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { gpuModelOf, isGpuWanted, parseGpu } from "../src/task/gpu.ts";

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
