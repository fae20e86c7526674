/** The program that tests GPUs, with stand-ins for torch and for the driver's library. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { it } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { unless } from "../../../../test/lib/needs.ts";
import { kernelCommand, kernelResultOf } from "../../../src/monitoring/doctor/gpu-kernel.ts";
import { PROBE_DONE_MARKER, parseProbeOutput } from "../../../src/monitoring/doctor/look-around.ts";
import { buildDriver } from "./cuda-driver.ts";

const TORCH = `
import os
from types import SimpleNamespace as Names
assert "DEKUPER_TORCH_CHECK" not in os.environ
class Number(int):
    def float(self): return self
    def cpu(self): return self
    def to(self, device): return Number(self + (device == os.environ.get("TORCH_FAULT")))
    def __matmul__(self, other): return Number(self * other)
    def __add__(self, other): return Number(int(self) + other)
version = Names(cuda=os.environ.get("BUILT", "13.4") or None)
cuda = Names(get_arch_list=lambda: ["sm_75", "sm_80", "sm_90a", "sm_100", "sm_120", "compute_120"])
randint, equal = lambda most, shape: Number(3), int.__eq__
`;
const folder = scratchFolder({ "torch.py": TORCH });
const skip = unless("python", "gcc");
if (!skip) buildDriver(folder);

function resultWith(env: Record<string, string>) {
  const [file = "", ...args] = kernelCommand(2);
  const own = {
    PATH: process.env.PATH,
    PYTHONPATH: folder,
    LD_LIBRARY_PATH: folder,
    DEKUPER_TORCH_CHECK: "1",
  };
  const facts = parseProbeOutput(execFileSync(file, args, { env: { ...own, ...env }, encoding: "utf8" }));
  assert.ok(facts.has(PROBE_DONE_MARKER));
  return kernelResultOf(facts);
}

it("torch computes on each GPU that it is built for", { skip }, () => {
  for (const CAPABILITY of ["75", "89", "90", "130"])
    assert.deepEqual(resultWith({ CAPABILITY, PTX_FAULT: "1" }), {}, CAPABILITY);
  assert.deepEqual(resultWith({ TORCH_FAULT: "cuda:1" }), { error: "GPU 1 computes wrong numbers" });
});

it("the driver's own kernel runs where the GPUs or the driver do not fit the image", { skip }, () => {
  const old = { CAPABILITY: "70", TORCH_FAULT: "cuda:0" };
  assert.deepEqual(resultWith(old).unfit, {
    cuda: "13.4",
    needs: "compute capability 7.5 to 12.0",
    has: "7.0",
  });
  assert.deepEqual(resultWith({ DRIVER: "12080" }).unfit, {
    cuda: "13.4",
    needs: "a driver for CUDA 13",
    has: "12.8",
  });
  assert.deepEqual(resultWith({ ...old, PTX_FAULT: "1" }), { error: "GPU 0 computes wrong numbers" });
  assert.deepEqual(resultWith({ ...old, BUILT: "" }), {}, "a torch for the CPU");
});

it("a driver that does not start, or lacks a GPU, is named", { skip }, () => {
  assert.deepEqual(resultWith({ INIT: "803" }), { error: "cuInit ends with CUDA error 803" });
  assert.deepEqual(resultWith({ COUNT: "1" }), { error: "CUDA sees 1 of 2 GPUs" });
});
