#!/bin/sh
# pasta.sh NETNS OPTION...: runs pasta on a pinned network namespace, within the AppArmor profile that Debian and Ubuntu give it.
# It needs a mount namespace of its own, in which it shows pasta its two files at paths that the profile allows.
set -e
own=/run/user/0
mkdir -p /run/user
mount -t tmpfs pasta /run/user
mkdir -p $own/netns $own/etc
touch $own/netns/cluster
mount --bind "$1" $own/netns/cluster
shift
# Debian 12's profile allows /etc/resolv.conf, but not the target of a link there.
if [ -L /etc/resolv.conf ] && cp /etc/resolv.conf $own/etc 2>/dev/null; then
  mount -t overlay -o lowerdir=$own/etc:/etc pasta /etc
fi
exec pasta --runas 0:0 --ipv4-only --config-net -t none -u none -T none -U none --no-netns-quit "$@" --netns $own/netns/cluster
