// Stand-ins for cuBLAS, cuDNN and NCCL, which each have a copy of the real runtime inside. They accept every problem,
// and solve none. A call that no stand-in answers reaches the real library, and fails there.
#include <stddef.h>
#include <stdint.h>
#include <string.h>

extern unsigned stand_in_launches;

#define HANDLE ((void *)0x5ca1ab1e)
#define IGNORE(name) int name() { return 0; }
#define LAUNCH(name) int name() { stand_in_launches++; return 0; }
#define CREATE(name) int name(void **out) { *out = HANDLE; return 0; }
#define GET_SECOND(name) int name(void *handle, int *out) { *out = 0; return 0; }

// The runtime's calls that have nothing to do. runtime.c cannot define them without their parameters.
IGNORE(__cudaRegisterFatBinaryEnd) IGNORE(__cudaRegisterVar) IGNORE(__cudaUnregisterFatBinary)
IGNORE(cudaDeviceSynchronize) IGNORE(cudaFuncSetAttribute) IGNORE(cudaThreadExchangeStreamCaptureMode)
IGNORE(cudaEventDestroy) IGNORE(cudaEventQuery) IGNORE(cudaEventRecord) IGNORE(cudaEventRecordWithFlags) IGNORE(cudaEventSynchronize)
IGNORE(cudaStreamDestroy) IGNORE(cudaStreamQuery) IGNORE(cudaStreamSynchronize) IGNORE(cudaStreamWaitEvent)
GET_SECOND(cudaStreamGetCaptureInfo) GET_SECOND(cudaStreamGetCaptureInfo_v2)

CREATE(cublasCreate_v2) IGNORE(cublasDestroy_v2) IGNORE(cublasSetStream_v2) IGNORE(cublasSetWorkspace_v2)
GET_SECOND(cublasGetMathMode) IGNORE(cublasSetMathMode) GET_SECOND(cublasGetPointerMode_v2) IGNORE(cublasSetPointerMode_v2)
LAUNCH(cublasGemmEx) LAUNCH(cublasGemmStridedBatchedEx) LAUNCH(cublasDotEx) LAUNCH(cublasLtMatmul)
LAUNCH(cublasSgemm_v2) LAUNCH(cublasSgemmEx) LAUNCH(cublasSgemmStridedBatched) LAUNCH(cublasSgemv_v2) LAUNCH(cublasSdot_v2)
int cublasLtMatmulAlgoGetHeuristic(void *handle, void *problem, void *a, void *b, void *c, void *d, void *preference,
                                   int wanted, void *algorithms, int *found) {
  *found = 1;
  return 0;
}

CREATE(cudnnCreate) IGNORE(cudnnSetStream) LAUNCH(cudnnBackendExecute) LAUNCH(cudnnBatchNormalizationForwardInference)
int cudnnGetStream(void *handle, void **stream) { *stream = nullptr; return 0; }
int cudnnBackendCreateDescriptor(int kind, void **out) { *out = HANDLE; return 0; }
IGNORE(cudnnBackendDestroyDescriptor) IGNORE(cudnnBackendSetAttribute) IGNORE(cudnnBackendFinalize)
// Each problem has one engine, which has no notes or knobs, and needs no workspace or shared memory.
int cudnnBackendGetAttribute(void *descriptor, int name, int type, int64_t wanted, int64_t *count, void *values) {
  enum { INT64 = 3, BACKEND_DESCRIPTOR = 15, INT32 = 23, ENGINECFG_KNOB_CHOICES = 302, ENGINE_KNOB_INFO = 1302 };
  bool is_knob = name == ENGINECFG_KNOB_CHOICES || name == ENGINE_KNOB_INFO;
  if (count) *count = type == INT64 || (type == BACKEND_DESCRIPTOR && !is_knob);
  if (type == INT64 && values) *(int64_t *)values = 0;
  if (type == INT32 && values) *(int32_t *)values = 0;
  return 0;
}

// With one process, each collective is a copy.
static int copy(const void *from, void *to, size_t count, int type) {
  static const int sizes[] = {1, 1, 4, 4, 8, 8, 2, 4, 8, 2};
  memmove(to, from, count * sizes[type]);
  return 0;
}
#define COPY(name) [[gnu::alias("copy")]] int name(const void *, void *, size_t, int);
COPY(ncclAllGather) COPY(ncclAllReduce) COPY(ncclBroadcast) IGNORE(ncclBcast)
COPY(ncclAllGatherConfig) COPY(ncclAllReduceConfig) COPY(ncclBroadcastConfig)
int ncclCommInitRankConfig(void **group, int processes) { *group = HANDLE; return processes != 1; }
IGNORE(ncclGetUniqueId) IGNORE(ncclGroupStart) IGNORE(ncclGroupEnd) GET_SECOND(ncclCommGetAsyncError)
int ncclCommCount(void *group, int *count) { *count = 1; return 0; }
GET_SECOND(ncclCommUserRank) IGNORE(ncclCommRegister) IGNORE(ncclCommDeregister)
IGNORE(ncclCommAbort) IGNORE(ncclCommDestroy) IGNORE(ncclCommFinalize)
