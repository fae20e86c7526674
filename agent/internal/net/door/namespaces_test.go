package door

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"dekuper.io/agent/internal/net/wire"
)

// connect joins two namespaces for the time of a test: 203.0.113.1 and 203.0.113.2.
func connect(t testing.TB, line *wire.Wire, spaces [2]string) {
	t.Helper()
	end, err := line.Connect(spaces)
	must(t, err)
	t.Cleanup(end)
}

// namespace makes an empty network.
func namespace(t testing.TB) string {
	t.Helper()
	if exec.Command("unshare", "--mount", "--net", "true").Run() != nil {
		t.Skip("needs root with the right to mount")
	}
	for _, program := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs " + program)
		}
	}
	name := fmt.Sprintf("dekuper-%d-%d", os.Getpid(), agents.Add(1))
	shell(t, fmt.Sprintf("ip netns add %[1]s; ip -n %[1]s link set lo up", name))
	t.Cleanup(func() { exec.Command("ip", "netns", "del", name).Run() })
	return name
}

// behindNAT makes a network whose router is `outer`. Nothing outside can begin a connection to it.
func behindNAT(t testing.TB, outer string) string {
	t.Helper()
	inner := namespace(t)
	link := fmt.Sprintf("dk%d", agents.Add(1))
	shell(t, strings.NewReplacer("INNER", inner, "OUTER", outer, "LINK", link).Replace(`
		ip -n OUTER link add LINK type veth peer name outside netns INNER
		ip -n OUTER addr add 192.168.7.1/24 dev LINK; ip -n OUTER link set LINK up
		ip -n INNER addr add 192.168.7.2/24 dev outside; ip -n INNER link set outside up; ip -n INNER route add default via 192.168.7.1
		ip netns exec OUTER sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
		ip netns exec OUTER nft 'table ip nat { chain out { type nat hook postrouting priority 100; ip saddr 192.168.7.0/24 masquerade; }; }'`))
	return inner
}

func shell(t testing.TB, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
