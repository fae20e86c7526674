package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

const bridgeName = "pods"

func createBridge() error {
	if err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: enabledLinkAttrs(bridgeName)}); err != nil {
		return fmt.Errorf("cannot create a bridge: %w", err)
	}
	return nil
}

// attachToBridge connects this namespace to the bridge. Pods have loopback addresses, which the daemon can
// reach without a route.
func attachToBridge(bridgePID int, cidr string) error {
	address, subnet, err := net.ParseCIDR(cidr)
	if err != nil {
		return err
	}
	eth := netlink.NewVeth(enabledLinkAttrs("eth0"))
	eth.PeerName = fmt.Sprint("pod", os.Getpid())
	eth.PeerNamespace = netlink.NsPid(bridgePID)
	if err := netlink.LinkAdd(eth); err != nil {
		return fmt.Errorf("cannot create a veth pair: %w", err)
	}
	return errors.Join(
		os.WriteFile("/proc/sys/net/ipv4/conf/all/route_localnet", []byte("1"), 0),
		netlink.LinkSetUp(&netlink.Device{LinkAttrs: enabledLinkAttrs("lo")}),
		addBridgePort(bridgePID, eth.PeerName),
		netlink.AddrAdd(eth, &netlink.Addr{IPNet: netlink.NewIPNet(address)}),
		// The route must go into the local table, which is consulted first and would otherwise claim all of
		// 127.0.0.0/8.
		netlink.RouteAdd(&netlink.Route{
			LinkIndex: eth.Index, Dst: subnet, Src: address, Scope: netlink.SCOPE_LINK, Table: syscall.RT_TABLE_LOCAL,
		}),
	)
}

func addBridgePort(bridgePID int, name string) error {
	namespace, err := netns.GetFromPid(bridgePID)
	if err != nil {
		return err
	}
	defer namespace.Close()
	links, err := netlink.NewHandleAt(namespace, syscall.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer links.Close()
	port := &netlink.Device{LinkAttrs: enabledLinkAttrs(name)}
	return errors.Join(
		links.LinkSetMaster(port, &netlink.Device{LinkAttrs: enabledLinkAttrs(bridgeName)}),
		links.LinkSetUp(port),
	)
}

func enabledLinkAttrs(name string) netlink.LinkAttrs {
	attributes := netlink.NewLinkAttrs()
	attributes.Name, attributes.Flags = name, net.FlagUp
	return attributes
}
