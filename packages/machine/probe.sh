#!/bin/sh
# probe.sh [--partly]: tries what a cluster asks of the machine, and prints the first thing that it lacks, with the remedy. With
# --partly, it skips what needs a program that is not installed yet. check.mjs runs this in new network, mount and process
# namespaces, which end with it.
[ $$ = 1 ] || exit 1
PATH=$PATH:/usr/sbin:/sbin

lacks() {
  echo "$1"
  exit
}

has() {
  command -v "$1" >/dev/null
}

# A kernel whose upgrade has removed its modules lacks them all.
lacks_module() {
  lacks "a kernel with $1 (try \`modprobe $2\`, or reboot after a kernel upgrade)"
}

for program in ip mmdebstrap mount nft nsenter openssl pasta; do
  [ "$1" = --partly ] || has $program || lacks "the program $program (\`npm start\` as root installs it)"
done
for controller in cpu cpuset memory pids; do
  [ -d /sys/fs/cgroup/$controller ] || grep -qsw $controller /sys/fs/cgroup/cgroup.controllers ||
    lacks "the cgroup controller $controller (boot with cgroup_enable=$controller)"
done
mount -t tmpfs probe /run || lacks "the right to mount (run it outside a container)"
mkdir /run/a /run/b /run/both
mount -t overlay -o lowerdir=/run/a:/run/b probe /run/both || lacks_module overlayfs overlay
(: <>/dev/net/tun) || lacks_module /dev/net/tun tun
if has nft; then
  nft -f - <<EOF || lacks_module "nftables and NAT" nft_masq
table inet probe {
  chain leaving { type nat hook postrouting priority srcnat; ct state new limit rate 1/second masquerade; }
}
EOF
elif has modprobe && [ ! -d /sys/module/nf_tables ]; then
  modprobe --dry-run nf_tables || lacks_module nftables nf_tables
fi
has ip || exit 0
ip -batch - <<EOF || lacks_module "veth links" veth
netns add probe
link add outside up type veth peer name nowhere
link set nowhere up
address add 192.0.2.2/24 dev outside
route add default via 192.0.2.1
EOF
has pasta || exit 0
sh "${0%/*}/../kubernetes/src/network/pasta.sh" /run/netns/probe >/run/said 2>&1 ||
  lacks "a pasta that may open a namespace (it says \"$(tail -n 1 /run/said)\"; see \`dmesg | grep DENIED\` for AppArmor's reason)"
