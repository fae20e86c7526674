#!/bin/sh
# Tries what a cluster asks of the machine, and prints the first thing that it lacks. A kernel may lack a module, and AppArmor may
# confine pasta. check.mjs runs this in new network, mount and process namespaces, which end with it.
[ $$ = 1 ] || exit 1

lacks() {
  echo "$1"
  exit
}

for program in ip mmdebstrap mount nft nsenter openssl pasta; do
  command -v $program >/dev/null || lacks "the program $program"
done
mount -t tmpfs probe /run || lacks "the right to mount"
mkdir /run/a /run/b /run/both
mount -t overlay -o lowerdir=/run/a:/run/b probe /run/both || lacks "a kernel with overlayfs"
nft add table inet probe || lacks "a kernel with nftables"
ip -batch - <<EOF || lacks "a kernel with veth links"
netns add probe
link add outside up type veth peer name nowhere
link set nowhere up
address add 192.0.2.2/24 dev outside
route add default via 192.0.2.1
EOF
pasta --runas 0:0 --ipv4-only --config-net -t none -u none -T none -U none --netns /run/netns/probe >&2 ||
  lacks "a pasta that may open /dev/net/tun and /run/netns"
