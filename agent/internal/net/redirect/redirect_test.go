package redirect

import (
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"dekuper.io/agent/internal/intercept"
)

const addressVariable = "REDIRECT_TEST_ADDRESS"

// With the variable, the test program connects to its address and prints what it reads there.
func TestMain(m *testing.M) {
	address := os.Getenv(addressVariable)
	if address == "" {
		os.Exit(m.Run())
	}
	network, host, _ := strings.Cut(address, " ")
	number, err := dial(network, host)
	if err != nil {
		os.Stdout.WriteString(err.Error())
		return
	}
	io.Copy(os.Stdout, os.NewFile(uintptr(number), "connection"))
}

// dial uses a dual-stack socket for tcp6, as gRPC and Java do.
func dial(network, host string) (number int, err error) {
	to := netip.MustParseAddrPort(host)
	family, address := syscall.AF_INET6, syscall.Sockaddr(&syscall.SockaddrInet6{Port: int(to.Port()), Addr: to.Addr().As16()})
	if network != "tcp6" {
		family, address = syscall.AF_INET, &syscall.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().As4()}
	}
	number, err = syscall.Socket(family, syscall.SOCK_STREAM, 0)
	if err == nil {
		err = syscall.Connect(number, address)
	}
	return number, err
}

func TestConnectionsGoWhereDecideSays(t *testing.T) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			io.WriteString(conn, "here")
			conn.Close()
		}
	}()
	here := listener.Addr().(*net.TCPAddr).AddrPort()
	r, err := intercept.New(Rule(func(to netip.AddrPort) (netip.AddrPort, syscall.Errno) {
		switch to.String() {
		case "127.1.0.2:5000":
			return here, 0
		case "127.1.0.3:5000":
			return to, syscall.EHOSTUNREACH
		}
		return to, 0
	}))
	if err != nil {
		t.Fatal(err)
	}
	for address, wanted := range map[string]string{
		"tcp4 127.1.0.2:5000":   "here",
		"tcp6 127.1.0.2:5000":   "here",
		"tcp4 127.1.0.3:5000":   syscall.EHOSTUNREACH.Error(),
		"tcp4 127.1.0.4:5000":   syscall.ECONNREFUSED.Error(),
		"tcp4 " + here.String(): "here",
	} {
		command := exec.Command("/proc/self/exe")
		command.Env = append(os.Environ(), addressVariable+"="+address)
		out := &strings.Builder{}
		command.Stdout = out
		if err := r.Start(command); err != nil {
			t.Fatal(err)
		}
		command.Wait()
		if out.String() != wanted {
			t.Errorf("%s: got %q, wanted %q", address, out, wanted)
		}
	}
}
