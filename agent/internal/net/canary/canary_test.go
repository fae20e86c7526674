package canary

import (
	"net"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func listen(t *testing.T) *net.TCPListener {
	t.Helper()
	var config net.ListenConfig
	config.SetMultipathTCP(false)
	listener, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener.(*net.TCPListener)
}

// blackholeAddress returns the address of a listener whose packets the kernel discards, because their TTL is
// too low.
func blackholeAddress(t *testing.T) string {
	t.Helper()
	listener := listen(t)
	file, err := listener.File()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := unix.SetsockoptInt(int(file.Fd()), unix.IPPROTO_IP, unix.IP_MINTTL, 255); err != nil {
		t.Fatal(err)
	}
	return listener.Addr().String()
}

func TestTheCanaryIsReachedIfAnyOfItsAddressesIsOpen(t *testing.T) {
	open, dropped := listen(t).Addr().String(), blackholeAddress(t)
	refused := strings.Replace(open, "127.0.0.1", "127.0.0.2", 1)
	for addresses, wanted := range map[string]bool{open: true, dropped: false, refused: false, dropped + " " + open: true} {
		if got, err := CanReach(strings.Fields(addresses)); got != wanted || err != nil {
			t.Errorf("%s: got %v, %v", addresses, got, err)
		}
	}
}

func TestAnAddressThatCannotBeTriedDoesNotCountAsBlocked(t *testing.T) {
	for _, addresses := range [][]string{nil, {"canary:80"}, {"127.0.0.1"}} {
		if _, err := CanReach(addresses); err == nil {
			t.Errorf("%v: got no error", addresses)
		}
	}
}

func TestTheCanaryIsConfirmedOnlyIfAllOfItsAddressesAreOpen(t *testing.T) {
	open := listen(t).Addr().String()
	for addresses, wanted := range map[string]string{open: "true\ntrue\n", open + " " + blackholeAddress(t): "false\nfalse\n"} {
		var answers strings.Builder
		if err := answerListeningChecks(strings.Fields(addresses), strings.NewReader("\n\n"), &answers); err != nil || answers.String() != wanted {
			t.Errorf("%s: got %q, %v", addresses, answers.String(), err)
		}
	}
}
