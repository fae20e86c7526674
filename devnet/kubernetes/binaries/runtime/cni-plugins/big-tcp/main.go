// Command big-tcp is a chained CNI plugin that lets a pod's loopback carry TCP packets beyond 64 KiB (BIG TCP, from
// Linux 6.3 on; older kernels ignore the setting). All traffic between providers crosses the loopbacks of both pods, and
// each packet there wakes its reader.
//
// The pod's other interfaces stay as they are. The kernel would have to cut their big packets up for the next device.
package main

import (
	"encoding/json"
	"errors"
	"log"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/version"
	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
)

// packetSize has room for all that the pod's agent writes at a time. The kernel allows up to 524,280 bytes.
const packetSize = 384 << 10

func main() {
	nothing := func(*skel.CmdArgs) error { return nil }
	commands := skel.CNIFuncs{Add: add, Check: nothing, Del: nothing}
	skel.PluginMainFuncs(commands, version.VersionsStartingFrom("0.3.0"), "CNI plugin big-tcp")
}

// add changes the loopback, and passes on the result of the plugin before it.
func add(args *skel.CmdArgs) error {
	var config types.PluginConf
	if err := json.Unmarshal(args.StdinData, &config); err != nil {
		return err
	}
	if err := version.ParsePrevResult(&config); err != nil {
		return err
	}
	if config.PrevResult == nil {
		return errors.New("prevResult is missing: big-tcp must follow the plugin that attaches the pod")
	}
	err := ns.WithNetNSPath(args.Netns, func(ns.NetNS) error {
		loopback, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		return netlink.LinkSetGSOIPv4MaxSize(loopback, packetSize)
	})
	if err != nil { // The pod works without, only slower.
		log.Print("big-tcp left the loopback as it is: ", err)
	}
	return types.PrintResult(config.PrevResult, config.CNIVersion)
}
