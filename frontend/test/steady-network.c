// Preloaded into Chromium, which aborts every request with ERR_NETWORK_CHANGED when any address of the machine comes or goes, as
// when another suite starts a cluster. It can still list the addresses, but its subscription to their changes is left empty.
#include <linux/netlink.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int bind(int socket, const struct sockaddr *address, socklen_t length) {
  struct sockaddr_nl netlink;
  if (length == sizeof netlink && address->sa_family == AF_NETLINK) {
    memcpy(&netlink, address, sizeof netlink);
    netlink.nl_groups = 0;
    return syscall(SYS_bind, socket, &netlink, length);
  }
  return syscall(SYS_bind, socket, address, length);
}
