#!/bin/bash
# knock.sh PID PORT...: run in a new network namespace. Links it to that of the process, and prints the TCP ports there that take
# no connection. The addresses lie in the range for benchmarks (RFC 2544), beside those of clusters.
set -e
network=198.18.$((RANDOM % 256)) link=dkpfw$$
ip link add knock up type veth peer name $link netns "$1"
trap 'ip link delete knock' EXIT
ip address add $network.2/30 dev knock
nsenter --target "$1" --net ip -batch - <<BATCH
address add $network.1/30 dev $link
link set $link up
BATCH
shift
for port; do
  { timeout 5 bash -c ": < /dev/tcp/$network.1/$port" 2>/dev/null || echo "$port"; } &
done
wait
