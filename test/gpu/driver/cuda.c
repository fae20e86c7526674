// A stand-in for libcuda: the one of the daemon's unit tests, with the machine's cards in place of its variables.
#include "cards.h"

enum { NO_DEVICE = 100, UNKNOWN_ERROR = 999 };

// Indexes in CUDA_VISIBLE_DEVICES select all cards.
static int is_selected(const Card *card) {
  const char *list = getenv("CUDA_VISIBLE_DEVICES");
  return !list || strstr(list, card->uuid) || (*list >= '0' && *list <= '9');
}

static char *setting(const char *name) {
  static char text[16];
  unsigned count = 0, capability = 0, value;
  for (const Card *card = installed; card < installed + INSTALLED; card++)
    if (is_visible(card) && is_selected(card) && count++ == 0) capability = card->capability;
  if (!strcmp(name, "COUNT")) value = count;
  else if (!strcmp(name, "CAPABILITY")) value = capability;
  else if (!strcmp(name, "DRIVER")) value = DRIVER_CUDA;
  else if (!strcmp(name, "INIT")) value = !count ? NO_DEVICE : is_wsl() || can_open("/dev/nvidia-uvm") ? 0 : UNKNOWN_ERROR;
  else return NULL;
  snprintf(text, sizeof text, "%u", value);
  return text;
}

#define getenv setting
#include "cuda-driver.c" // Generated from oracle/test/monitoring/doctor/cuda-driver.ts.
