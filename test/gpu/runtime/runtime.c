// A stand-in for CUDA's runtime, to preload. The card is the one that the stand-in driver reports, and its memory is
// the host's. A launch fails unless the library has code for that card, and else does nothing.
#define _GNU_SOURCE
#include <cuda.h>
#include <cuda_runtime_api.h>
#include <dlfcn.h>
#include <search.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

extern unsigned stand_in_launches;
bool stand_in_runs(unsigned built_for);

#define API cudaError_t
#define HANDLE ((void *)0x5ca1ab1e)

static thread_local API last_error;
static thread_local int current_device;

static API noted(int code) { return code ? last_error = code : 0; }
API cudaPeekAtLastError(void) { return last_error; }
API cudaGetLastError(void) { API code = last_error; last_error = 0; return code; }

// Devices

static int attribute(CUdevice_attribute name) { int value; cuDeviceGetAttribute(&value, name, 0); return value; }
#define ATTRIBUTE(name) attribute(CU_DEVICE_ATTRIBUTE_##name)

API cudaGetDeviceCount(int *count) { return noted(cuInit(0) ?: cuDeviceGetCount(count)); }
API cudaGetDevice(int *device) { *device = current_device; return noted(cuInit(0)); }
API cudaSetDevice(int device) { current_device = device; return noted(cuInit(0)); }
API cudaDriverGetVersion(int *version) { return noted(cuDriverGetVersion(version)); }
API cudaRuntimeGetVersion(int *version) { *version = CUDART_VERSION; return 0; }
API cudaDeviceGetAttribute(int *value, enum cudaDeviceAttr name, int device) { *value = attribute((int)name); return 0; }
API cudaMemGetInfo(size_t *available, size_t *total) { cuDeviceTotalMem(total, 0); *available = *total; return 0; }
API cudaGetDeviceProperties(struct cudaDeviceProp *card, int device) {
  *card = (struct cudaDeviceProp){
      .major = ATTRIBUTE(COMPUTE_CAPABILITY_MAJOR),
      .minor = ATTRIBUTE(COMPUTE_CAPABILITY_MINOR),
      .warpSize = ATTRIBUTE(WARP_SIZE),
      .multiProcessorCount = ATTRIBUTE(MULTIPROCESSOR_COUNT),
      .maxThreadsPerBlock = ATTRIBUTE(MAX_THREADS_PER_BLOCK),
      .maxThreadsPerMultiProcessor = ATTRIBUTE(MAX_THREADS_PER_MULTIPROCESSOR),
      .maxBlocksPerMultiProcessor = ATTRIBUTE(MAX_BLOCKS_PER_MULTIPROCESSOR),
      .maxThreadsDim = {ATTRIBUTE(MAX_BLOCK_DIM_X), ATTRIBUTE(MAX_BLOCK_DIM_Y), ATTRIBUTE(MAX_BLOCK_DIM_Z)},
      .maxGridSize = {ATTRIBUTE(MAX_GRID_DIM_X), ATTRIBUTE(MAX_GRID_DIM_Y), ATTRIBUTE(MAX_GRID_DIM_Z)},
      .regsPerBlock = ATTRIBUTE(MAX_REGISTERS_PER_BLOCK),
      .regsPerMultiprocessor = ATTRIBUTE(MAX_REGISTERS_PER_MULTIPROCESSOR),
      .sharedMemPerBlock = ATTRIBUTE(MAX_SHARED_MEMORY_PER_BLOCK),
      .sharedMemPerBlockOptin = ATTRIBUTE(MAX_SHARED_MEMORY_PER_BLOCK_OPTIN),
      .sharedMemPerMultiprocessor = ATTRIBUTE(MAX_SHARED_MEMORY_PER_MULTIPROCESSOR),
      .l2CacheSize = ATTRIBUTE(L2_CACHE_SIZE),
  };
  cuDeviceGetName(card->name, sizeof card->name, device);
  return noted(cuDeviceTotalMem(&card->totalGlobalMem, device));
}

static int unsupported(void) { return CUDA_ERROR_NOT_SUPPORTED; }
API cudaGetDriverEntryPointByVersion(const char *name, void **function, unsigned version, unsigned long long flags,
                                     enum cudaDriverEntryPointQueryResult *result) {
  *function = dlsym(RTLD_DEFAULT, name) ?: unsupported;
  if (result) *result = cudaDriverEntryPointSuccess;
  return 0;
}

// Memory

API cudaMalloc(void **memory, size_t size) { return noted(posix_memalign(memory, 512, size) ? cudaErrorMemoryAllocation : 0); }
API cudaHostAlloc(void **memory, size_t size, unsigned flags) { return cudaMalloc(memory, size); }
API cudaFree(void *memory) { free(memory); return 0; }
API cudaFreeHost(void *memory) { return cudaFree(memory); }
API cudaMemset(void *to, int value, size_t size) { memset(to, value, size); return 0; }
API cudaMemsetAsync(void *to, int value, size_t size, cudaStream_t stream) { return cudaMemset(to, value, size); }
// An operator that reads what its own kernel has computed, such as a count, gets zeros and not stale memory.
unsigned stand_in_blind_reads;
API cudaMemcpy(void *to, const void *from, size_t size, enum cudaMemcpyKind kind) {
  if (kind != cudaMemcpyDeviceToHost || !stand_in_launches) memmove(to, from, size);
  else memset(to, 0, size), stand_in_blind_reads++;
  return 0;
}
API cudaMemcpyAsync(void *to, const void *from, size_t size, enum cudaMemcpyKind kind, cudaStream_t stream) {
  return cudaMemcpy(to, from, size, kind);
}
API cudaPointerGetAttributes(struct cudaPointerAttributes *facts, const void *pointer) {
  *facts = (struct cudaPointerAttributes){.type = cudaMemoryTypeUnregistered};
  return 0;
}

// Streams and events

API cudaStreamCreateWithPriority(cudaStream_t *stream, unsigned flags, int priority) { *stream = malloc(1); return 0; }
API cudaEventCreateWithFlags(cudaEvent_t *event, unsigned flags) { *event = HANDLE; return 0; }
API cudaEventElapsedTime(float *ms, cudaEvent_t start, cudaEvent_t end) { *ms = 1; return 0; }
API cudaDeviceGetStreamPriorityRange(int *least, int *greatest) { *least = 0; *greatest = -5; return 0; }
API cudaStreamIsCapturing(cudaStream_t stream, enum cudaStreamCaptureStatus *status) { *status = 0; return 0; }

// Kernels. nvcc's generated code registers each one with the fat binary that has its code for several cards.

typedef struct { uint32_t magic; uint16_t version, header_size; uint64_t size; } FatBinary;
typedef struct { uint16_t kind, version; uint32_t header_size; uint64_t size; uint32_t unused[3], built_for; } Code;
typedef struct { const void *function; const FatBinary *binary; } Kernel;
enum { PTX = 1 };

static void *kernels;
static int by_function(const void *a, const void *b) { return memcmp(a, b, sizeof(void *)); }

void *__cudaRegisterFatBinary(void **wrapper) { return wrapper[1]; }
void __cudaRegisterFunction(const FatBinary *binary, const void *function) {
  Kernel *kernel = malloc(sizeof *kernel);
  *kernel = (Kernel){function, binary};
  tsearch(kernel, &kernels, by_function);
}

// Returns the capability of the newest code that the card runs, or 0. The driver compiles PTX for any later card.
static unsigned code_for(const void *function) {
  const FatBinary *binary = (*(Kernel **)tfind(&function, &kernels, by_function))->binary;
  unsigned newest = 0, capability = 10 * ATTRIBUTE(COMPUTE_CAPABILITY_MAJOR) + ATTRIBUTE(COMPUTE_CAPABILITY_MINOR);
  const char *at = (const char *)binary + binary->header_size, *end = at + binary->size;
  for (const Code *code; at < end; at += code->header_size + code->size) {
    code = (const Code *)at;
    bool runs = code->kind == PTX ? code->built_for <= capability : stand_in_runs(code->built_for);
    if (runs && code->built_for > newest) newest = code->built_for;
  }
  return newest;
}

API cudaLaunchKernel(const void *function, dim3 grid, dim3 block, void **arguments, size_t shared, cudaStream_t stream) {
  CUlaunchConfig shape = {grid.x, grid.y, grid.z, block.x, block.y, block.z, shared};
  return noted(code_for(function) ? cuLaunchKernelEx(&shape, nullptr, nullptr, nullptr) : cudaErrorNoKernelImageForDevice);
}
API cudaLaunchKernelExC(const cudaLaunchConfig_t *shape, const void *function, void **arguments) {
  return cudaLaunchKernel(function, shape->gridDim, shape->blockDim, arguments, shape->dynamicSmemBytes, shape->stream);
}
[[gnu::alias("cudaLaunchKernel")]] API __cudaLaunchKernel(cudaKernel_t, dim3, dim3, void **, size_t, cudaStream_t);
API __cudaGetKernel(const void **kernel, const void *function) { *kernel = function; return 0; }

static thread_local cudaLaunchConfig_t pushed;
unsigned __cudaPushCallConfiguration(dim3 grid, dim3 block, size_t shared, cudaStream_t stream) {
  pushed = (cudaLaunchConfig_t){grid, block, shared, stream};
  return 0;
}
API __cudaPopCallConfiguration(dim3 *grid, dim3 *block, size_t *shared, cudaStream_t *stream) {
  *grid = pushed.gridDim, *block = pushed.blockDim, *shared = pushed.dynamicSmemBytes, *stream = pushed.stream;
  return 0;
}

API cudaFuncGetAttributes(struct cudaFuncAttributes *facts, const void *function) {
  int version = code_for(function);
  *facts = (struct cudaFuncAttributes){.maxThreadsPerBlock = 1024, .ptxVersion = version, .binaryVersion = version};
  return noted(version ? 0 : cudaErrorNoKernelImageForDevice);
}
API cudaOccupancyMaxActiveBlocksPerMultiprocessorWithFlags(int *blocks, const void *function, int size, size_t shared, unsigned flags) {
  *blocks = 1;
  return 0;
}
