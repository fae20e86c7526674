// A stand-in for libnvidia-ml. A process sees the cards whose device files it has. Generated stubs answer all other calls.
#define NVML_NO_UNVERSIONED_FUNC_DEFS
#include "cards.h"
#include <nvml.h>

static Card cards[INSTALLED];
static unsigned count;

#define CARD (*(Card **)&d)
#define API nvmlReturn_t
#define GET(name, type, value) API nvmlDevice##name(nvmlDevice_t d, type *out) { *out = value; return 0; }
#define GET_LIMIT(name, type, value) API nvmlDevice##name(nvmlDevice_t d, type *out) { \
  *out = value; \
  return CARD->default_watts ? 0 : NVML_ERROR_NOT_SUPPORTED; \
}
#define GET_MEMORY(name, type) API nvmlDevice##name(nvmlDevice_t d, type *out) { \
  *out = (type){.total = (1ull << 20) * CARD->mib, .used = (1ull << 20) * CARD->used_mib}; \
  out->free = out->total - out->used; \
  return CARD->mib ? 0 : NVML_ERROR_NOT_SUPPORTED; \
}

API nvmlInit_v2(void) {
  if (count) return 0;
  for (const Card *card = installed; card < installed + INSTALLED; card++)
    if (is_visible(card)) cards[count++] = *card;
  return is_wsl() || can_open("/dev/nvidiactl") ? 0 : NVML_ERROR_DRIVER_NOT_LOADED;
}
API nvmlInit(void) { return nvmlInit_v2(); }
API nvmlInitWithFlags(unsigned flags) { return nvmlInit_v2(); }
API nvmlShutdown(void) { return 0; }
const char *nvmlErrorString(API code) { return code == 3 ? "Not Supported" : "Error"; }
API nvmlSystemGetDriverVersion(char *out, unsigned n) { snprintf(out, n, DRIVER_VERSION); return 0; }
API nvmlSystemGetNVMLVersion(char *out, unsigned n) { snprintf(out, n, "12." DRIVER_VERSION); return 0; }
API nvmlSystemGetCudaDriverVersion(int *out) { *out = DRIVER_CUDA; return 0; }
API nvmlSystemGetCudaDriverVersion_v2(int *out) { *out = DRIVER_CUDA; return 0; }
API nvmlDeviceGetCount_v2(unsigned *out) { *out = count; return 0; }
API nvmlDeviceGetHandleByIndex_v2(unsigned at, nvmlDevice_t *out) { *(Card **)out = &cards[at]; return at < count ? 0 : 2; }
API nvmlDeviceGetHandleByUUID(const char *uuid, nvmlDevice_t *out) {
  for (unsigned at = 0; at < count; at++)
    if (!strcmp(cards[at].uuid, uuid)) return nvmlDeviceGetHandleByIndex_v2(at, out);
  return NVML_ERROR_NOT_FOUND;
}
API nvmlDeviceGetName(nvmlDevice_t d, char *out, unsigned n) { snprintf(out, n, "%s", CARD->name); return 0; }
API nvmlDeviceGetUUID(nvmlDevice_t d, char *out, unsigned n) { snprintf(out, n, "%s", CARD->uuid); return 0; }
GET(GetIndex, unsigned, CARD - cards)
API nvmlDeviceGetMinorNumber(nvmlDevice_t d, unsigned *out) { *out = CARD->minor; return is_wsl() ? NVML_ERROR_NOT_SUPPORTED : 0; }
GET(IsMigDeviceHandle, unsigned, 0)
GET(GetMaxMigDeviceCount, unsigned, 0)
GET(GetBrand, nvmlBrandType_t, NVML_BRAND_GEFORCE)
GET(GetArchitecture, unsigned, NVML_DEVICE_ARCH_ADA)
GET(GetUtilizationRates, nvmlUtilization_t, (nvmlUtilization_t){})
GET(GetSupportedEventTypes, unsigned long long, nvmlEventTypeXidCriticalError)
API nvmlDeviceGetTopologyCommonAncestor(nvmlDevice_t d, nvmlDevice_t other, nvmlGpuTopologyLevel_t *out) { *out = NVML_TOPOLOGY_NODE; return 0; }
API nvmlDeviceGetCudaComputeCapability(nvmlDevice_t d, int *major, int *minor) { *major = CARD->capability / 10; *minor = CARD->capability % 10; return 0; }
// nvidia-smi reads enforced.power.limit through its private table, so only power.limit has a value.
GET_LIMIT(GetPowerManagementLimit, unsigned, 1000 * CARD->limit_watts)
GET_LIMIT(GetPowerManagementDefaultLimit, unsigned, 1000 * CARD->default_watts)
GET_LIMIT(GetSupportedClocksThrottleReasons, unsigned long long, nvmlClocksEventReasonAll)
GET_LIMIT(GetCurrentClocksThrottleReasons, unsigned long long, CARD->clock_reasons)
GET_MEMORY(GetMemoryInfo, nvmlMemory_t)
GET_MEMORY(GetMemoryInfo_v2, nvmlMemory_v2_t)
API nvmlDeviceGetPciInfo_v3(nvmlDevice_t d, nvmlPciInfo_t *out) {
  *out = (nvmlPciInfo_t){.bus = 1 + CARD->minor, .pciDeviceId = 0x268410de};
  sprintf(out->busId, "00000000:%02X:00.0", out->bus);
  sprintf(out->busIdLegacy, "0000:%02X:00.0", out->bus);
  return 0;
}
API nvmlEventSetCreate(nvmlEventSet_t *out) { return 0; }
API nvmlDeviceRegisterEvents(nvmlDevice_t d, unsigned long long kinds, nvmlEventSet_t set) { return 0; }
API nvmlEventSetWait_v2(nvmlEventSet_t set, nvmlEventData_t *out, unsigned ms) { usleep(ms * 1000); return NVML_ERROR_TIMEOUT; }
// nvidia-smi asks for a private table, whose first word is its size. It is content if every entry says "not supported".
static int unsupported(void) { return 3; }
API nvmlInternalGetExportTable(void **out, void *id) {
  static void *table[400] = {(void *)3200, [1 ... 399] = unsupported};
  *out = table;
  return 0;
}
