import { execFileSync } from "node:child_process";
import { join } from "node:path";

/** Stands in for the functions of libcuda that the test of GPUs calls. Variables say what it has, and what fails. */
export const DRIVER_SOURCE = `
#include <stdlib.h>
#include <string.h>
#ifndef CUDA_VERSION
typedef int CUresult, CUdevice, CUdevice_attribute;
typedef void *CUcontext, *CUmodule, *CUfunction, *CUstream;
typedef unsigned long long CUdeviceptr;
#endif
#define HANDLE ((void *)0x7f0012345678)
static int given(const char *name, int usual) { return getenv(name) ? atoi(getenv(name)) : usual; }
CUresult cuInit(unsigned flags) { return given("INIT", 0); }
CUresult cuDriverGetVersion(int *version) { *version = given("DRIVER", 13000); return 0; }
CUresult cuDeviceGetCount(int *count) { *count = given("COUNT", 2); return 0; }
CUresult cuDeviceGet(CUdevice *device, int index) { *device = index; return 0; }
CUresult cuDeviceGetAttribute(int *value, CUdevice_attribute name, CUdevice device) {
  *value = name == 75 ? given("CAPABILITY", 90) / 10 : given("CAPABILITY", 90) % 10;
  return name != 75 && name != 76;
}
CUresult cuDevicePrimaryCtxRetain(CUcontext *context, CUdevice device) { *context = HANDLE; return 0; }
CUresult cuCtxSetCurrent(CUcontext context) { return context != HANDLE; }
CUresult cuModuleLoadData(CUmodule *module, const void *text) { *module = HANDLE; return !strstr(text, ".entry square"); }
CUresult cuModuleGetFunction(CUfunction *kernel, CUmodule module, const char *name) {
  *kernel = module;
  return strcmp(name, "square");
}
CUresult cuMemAlloc_v2(CUdeviceptr *memory, size_t size) { *memory = (CUdeviceptr)calloc(1, size); return 0; }
CUresult cuLaunchKernel(CUfunction kernel, unsigned gx, unsigned gy, unsigned gz, unsigned bx, unsigned by, unsigned bz,
                        unsigned shared, CUstream stream, void **arguments, void **extra) {
  for (unsigned at = given("PTX_FAULT", 0) * 2; at < bx; at++) (*(unsigned **)arguments[0])[at] = at * at;
  return kernel != HANDLE || gx * gy * gz * by * bz != 1 || shared || stream || extra;
}
CUresult cuMemcpyDtoH_v2(void *to, CUdeviceptr from, size_t size) { memcpy(to, (void *)from, size); return 0; }
`;

/** Writes `libcuda.so.1` into a folder, and returns its path. */
export function buildDriver(folder: string): string {
  const path = join(folder, "libcuda.so.1");
  execFileSync("gcc", ["-shared", "-fPIC", "-x", "c", "-o", path, "-"], { input: DRIVER_SOURCE });
  return path;
}
