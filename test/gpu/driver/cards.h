// What both stand-in libraries know. The cards are compiled in, so the list reaches every pod that gets the libraries.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

typedef struct {
  const char *name, *uuid;
  unsigned minor, mib, used_mib, capability, limit_watts, default_watts, clock_reasons;
} Card;

#include "machine.h" // Generated: defines CARDS, DRIVER_VERSION and DRIVER_CUDA.

static const Card installed[] = {CARDS};
constexpr size_t INSTALLED = sizeof installed / sizeof *installed;

static bool can_open(const char *path) { return access(path, R_OK | W_OK) == 0; }

// WSL has one device file for all cards.
static bool is_wsl(void) { return can_open("/dev/dxg"); }

static bool is_visible(const Card *card) {
  char path[32];
  snprintf(path, sizeof path, "/dev/nvidia%u", card->minor);
  return is_wsl() || (can_open("/dev/nvidiactl") && can_open(path));
}
