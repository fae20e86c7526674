import { z } from "zod";
import { PROBE_DONE_MARKER, type ProbeOutput } from "./look-around.ts";

const RESULT_LINE_PREFIX = "dekuper-kernel";

/** A test kernel that squares each thread's index. It is written in PTX, which any driver can compile for its GPUs. */
export const TEST_KERNEL_PTX = `.version 6.0
.target sm_50
.address_size 64
.visible .entry square(.param .u64 out) {
  .reg .b32 %r<3>;
  .reg .b64 %rd<5>;
  ld.param.u64 %rd1, [out];
  cvta.to.global.u64 %rd2, %rd1;
  mov.u32 %r1, %tid.x;
  mul.lo.u32 %r2, %r1, %r1;
  mul.wide.u32 %rd3, %r1, 4;
  add.s64 %rd4, %rd2, %rd3;
  st.global.u32 [%rd4], %r2;
  ret;
}`;

/**
 * A Python script that computes on each GPU with torch. If that build does not support the GPUs or their driver, the
 * script runs the PTX test kernel through the driver instead.
 */
const GPU_TEST_SCRIPT = String.raw`
import json, os, re, sys
from ctypes import CDLL, byref, c_int, c_size_t, c_uint32, c_uint64, c_void_p, addressof

def call(name, *arguments):
    error = getattr(driver, name)(*arguments)
    if error:
        raise RuntimeError(f"{name} ends with CUDA error {error}")

def ask(name, kind, *arguments):
    answer = kind()
    call(name, byref(answer), *arguments)
    return answer

def misfit(torch, device):
    runs, major = ask("cuDriverGetVersion", c_int).value, int(torch.version.cuda.split(".")[0])
    if runs // 1000 < major:
        return f"a driver for CUDA {major}", f"{runs // 1000}.{runs % 1000 // 10}"
    has = 10 * ask("cuDeviceGetAttribute", c_int, 75, device).value + ask("cuDeviceGetAttribute", c_int, 76, device).value
    built = [(kind, int(number)) for kind, number in re.findall(r"(sm|compute)_(\d+)", str(torch.cuda.get_arch_list()))]
    if built and not any(number <= has and (kind == "compute" or number // 10 == has // 10) for kind, number in built):
        numbers = sorted(number / 10 for _, number in built)
        return f"compute capability {numbers[0]} to {numbers[-1]}", str(has / 10)

def torch_is_right(torch, index):
    numbers = torch.randint(4, (512, 512)).float()
    there = numbers.to(f"cuda:{index}")
    return torch.equal((there @ there + 1).cpu(), numbers @ numbers + 1)

def driver_is_right(device):
    call("cuCtxSetCurrent", ask("cuDevicePrimaryCtxRetain", c_void_p, device))
    module = ask("cuModuleLoadData", c_void_p, b"""${TEST_KERNEL_PTX}""")
    kernel = ask("cuModuleGetFunction", c_void_p, module, b"square")
    squares, size = (c_uint32 * 256)(), c_size_t(1024)
    memory = ask("cuMemAlloc_v2", c_uint64, size)
    call("cuLaunchKernel", kernel, 1, 1, 1, 256, 1, 1, 0, None, (c_void_p * 1)(addressof(memory)), None)
    call("cuMemcpyDtoH_v2", squares, memory, size)
    return list(squares) == [number * number for number in range(256)]

def compute(wanted):
    os.environ.pop("DEKUPER_TORCH_CHECK", None)  # It would end this process at a torch that does not fit.
    import torch
    call("cuInit", 0)
    count = ask("cuDeviceGetCount", c_int).value
    if count < wanted:
        raise RuntimeError(f"CUDA sees {count} of {wanted} GPUs")
    found = {}
    for index in range(wanted):
        device = ask("cuDeviceGet", c_int, index)
        unfit = torch.version.cuda and misfit(torch, device)
        if unfit:
            found["unfit"] = {"cuda": torch.version.cuda, "needs": unfit[0], "has": unfit[1]}
        if not (driver_is_right(device) if unfit or not torch.version.cuda else torch_is_right(torch, index)):
            raise RuntimeError(f"GPU {index} computes wrong numbers")
    return found

try:
    driver = CDLL("libcuda.so.1")
    found = compute(int(sys.argv[1]))
except Exception as error:
    found = {"error": str(error).strip().split("\n")[0][:300] or repr(error)}
print("\n${RESULT_LINE_PREFIX}", json.dumps(found))
print("${PROBE_DONE_MARKER}")
`;

export const kernelCommand = (gpus: number): string[] => ["python3", "-c", GPU_TEST_SCRIPT, String(gpus)];

const resultSchema = z.object({
  error: z.string().optional(),
  unfit: z.object({ cuda: z.string(), needs: z.string(), has: z.string() }).optional(),
});

export const kernelResultOf = (facts: ProbeOutput): z.infer<typeof resultSchema> =>
  resultSchema.parse(
    JSON.parse(facts.get(RESULT_LINE_PREFIX)?.at(-1) ?? '{"error": "the test has no result"}'),
  );
