// A stand-in for libcuda. It runs the kernel of the daemon's self-test, as the one of that test's unit tests does.
// Other modules, such as Triton's, are loaded if they were compiled for the card, and their kernels do nothing.
#include "cards.h"
#include <elf.h>

enum { INVALID_VALUE = 1, NOT_INITIALIZED = 3, NO_DEVICE = 100, NO_BINARY_FOR_GPU = 209, UNKNOWN_ERROR = 999 };

// Indexes in CUDA_VISIBLE_DEVICES select all cards.
static bool is_selected(const Card *card) {
  const char *list = getenv("CUDA_VISIBLE_DEVICES");
  return is_visible(card) && (!list || strstr(list, card->uuid) || (*list >= '0' && *list <= '9'));
}

// A process has cards of one model, so the first one answers for all.
static const Card *first;
static unsigned count;

static void find_cards(void) {
  if (first) return;
  for (const Card *card = installed; card < installed + INSTALLED; card++)
    if (is_selected(card) && count++ == 0) first = card;
  // This lets one pod try the code for several cards.
  const char *capability = getenv("STAND_IN_CAPABILITY");
  if (!first || !capability) return;
  static Card other;
  other = *first;
  other.capability = atoi(capability);
  first = &other;
}

static char *setting(const char *name) {
  static char text[16];
  unsigned value;
  find_cards();
  if (!strcmp(name, "COUNT")) value = count;
  else if (!strcmp(name, "CAPABILITY")) value = first ? first->capability : 0;
  else if (!strcmp(name, "DRIVER")) value = DRIVER_CUDA;
  else if (!strcmp(name, "INIT")) value = !count ? NO_DEVICE : is_wsl() || can_open("/dev/nvidia-uvm") ? 0 : UNKNOWN_ERROR;
  else return nullptr;
  snprintf(text, sizeof text, "%u", value);
  return text;
}

#define getenv setting
#define cuInit self_test_init
#define cuDeviceGetAttribute self_test_attribute
#define cuModuleLoadData self_test_load
#define cuModuleGetFunction self_test_function
#define cuLaunchKernel self_test_launch
#include "cuda-driver.c" // Generated from oracle/test/monitoring/doctor/cuda-driver.ts.
#undef cuInit
#undef cuDeviceGetAttribute
#undef cuModuleLoadData
#undef cuModuleGetFunction
#undef cuLaunchKernel

#define CUBIN ((void *)0x7f00c0b1)
#define GET(name, type, value, ...) CUresult cu##name(type *out __VA_OPT__(,) __VA_ARGS__) { *out = value; return 0; }
#define IGNORE(name) CUresult cu##name() { return 0; }

// The kernels that were launched since somebody last reset this count.
unsigned stand_in_launches;

// Like the real driver, it fails in the fork of a process that has used it.
CUresult cuInit(unsigned flags) {
  static pid_t owner;
  if (!owner) owner = getpid();
  return owner == getpid() ? self_test_init(flags) : NOT_INITIALIZED;
}

static int max_shared_bytes(void) {
  unsigned capability = first->capability;
  return 1024 * (capability == 70 ? 96 : capability == 75 ? 64 : capability == 80 ? 163 : capability / 10 == 9 || capability / 10 == 10 ? 227 : 99);
}

// The names are the values of CUdevice_attribute. The limits are those of the CUDA programming guide.
CUresult cuDeviceGetAttribute(int *value, CUdevice_attribute name, CUdevice device) {
  static const int usual[256] = {
      [1] = 1024,   [2] = 1024,  [3] = 1024,     [4] = 64,   [5] = 2147483647, [6] = 65535, [7] = 65535,
      [8] = 49152,  [10] = 32,   [12] = 65536,   [13] = 1500000, [16] = 80,    [36] = 1000000, [37] = 384,
      [38] = 1 << 22, [39] = 1024, [41] = 1, [82] = 65536, [106] = 16,
  };
  find_cards();
  if (name == 75 || name == 76) return self_test_attribute(value, name, device);
  *value = name == 81 || name == 97 ? max_shared_bytes() : usual[name & 255];
  return 0;
}
CUresult cuDeviceGetName(char *name, int size, CUdevice device) { snprintf(name, size, "%s", first->name); return 0; }
GET(DeviceTotalMem_v2, size_t, (size_t)first->mib << 20, CUdevice device)

// Machine code runs on the cards of its major version that are at least as new.
bool stand_in_runs(unsigned built_for) { return built_for / 10 == first->capability / 10 && built_for <= first->capability; }

CUresult cuModuleLoadData(CUmodule *module, const void *image) {
  const Elf64_Ehdr *elf = image;
  if (strncmp(image, ELFMAG, SELFMAG)) return self_test_load(module, image);
  *module = CUBIN;
  return stand_in_runs(elf->e_flags >> (elf->e_ident[EI_ABIVERSION] < 8 ? 0 : 8) & 255) ? 0 : NO_BINARY_FOR_GPU;
}
CUresult cuModuleLoad(CUmodule *module, const char *path) {
  char header[sizeof(Elf64_Ehdr) + 1] = {};
  FILE *file = fopen(path, "rb");
  if (!file) return INVALID_VALUE;
  fread(header, 1, sizeof header - 1, file);
  fclose(file);
  return cuModuleLoadData(module, header);
}
CUresult cuModuleGetFunction(CUfunction *kernel, CUmodule module, const char *name) {
  *kernel = module;
  return module == CUBIN ? 0 : self_test_function(kernel, module, name);
}

// `shape` has the three sizes of the grid, those of a block, and the bytes of shared memory, as CUlaunchConfig begins.
CUresult cuLaunchKernelEx(const unsigned *shape, CUfunction kernel, void **arguments, void **extra) {
  unsigned threads = shape[3] * shape[4] * shape[5];
  stand_in_launches++;
  bool fits = shape[0] && shape[1] && shape[2] && threads && threads <= 1024 && shape[6] <= max_shared_bytes();
  return fits ? 0 : INVALID_VALUE;
}
CUresult cuLaunchKernel(CUfunction kernel, unsigned gx, unsigned gy, unsigned gz, unsigned bx, unsigned by, unsigned bz,
                        unsigned shared, CUstream stream, void **arguments, void **extra) {
  if (kernel != CUBIN) return self_test_launch(kernel, gx, gy, gz, bx, by, bz, shared, stream, arguments, extra);
  return cuLaunchKernelEx((unsigned[]){gx, gy, gz, bx, by, bz, shared}, kernel, arguments, extra);
}

// Attribute 0 is the largest block, and 4 the registers of a thread.
GET(FuncGetAttribute, int, name == 0 ? 1024 : name == 4 ? 32 : 0, int name)
GET(CtxGetCurrent, CUcontext, HANDLE)
GET(CtxGetDevice, CUdevice, 0)
GET(CtxGetLimit, size_t, 0)
GET(OccupancyMaxActiveClusters, int, 1)
GET(PointerGetAttribute, CUdeviceptr, pointer, int name, CUdeviceptr pointer)
CUresult cuDevicePrimaryCtxGetState(CUdevice device, unsigned *flags, int *is_active) { *flags = 0; *is_active = 1; return 0; }
CUresult cuStreamIsCapturing(CUstream stream, int *status) { *status = 0; return 0; }
CUresult cuGetErrorString(CUresult code, const char **text) {
  *text = code == NO_BINARY_FOR_GPU ? "no kernel image is available for execution on the device" : "the stand-in refuses this call";
  return 0;
}
IGNORE(CtxSetLimit)
IGNORE(FuncSetAttribute)
IGNORE(FuncSetCacheConfig)
IGNORE(ModuleUnload)
