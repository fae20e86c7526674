package gateway

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
)

const publicAddress = "93.184.215.14"

// dialed makes a server whose names lead to these addresses. It returns what the server would dial.
func dialed(names []string, found ...string) (*Server, *[]string) {
	var addresses []string
	return &Server{
		Token: "token", Names: names, Own: []netip.Addr{netip.MustParseAddr("88.99.1.2")},
		Resolve: func(context.Context, string, string) (list []netip.Addr, err error) {
			for _, text := range found {
				list = append(list, netip.MustParseAddr(text))
			}
			found = []string{"10.0.0.1"} // A second look-up of the name returns another address.
			return list, nil
		},
		Dial: func(_ context.Context, _, address string) (net.Conn, error) {
			addresses = append(addresses, address)
			return nil, errors.New("nobody is there")
		},
	}, &addresses
}

func TestAddressesThatAreNotPublicAreNeverDialed(t *testing.T) {
	for _, address := range []string{
		"10.0.0.1", "127.0.0.1", "169.254.169.254", "100.100.100.200", "172.31.0.1", "192.168.1.1", "192.0.0.192", "168.63.129.16",
		"0.0.0.0", "255.255.255.255", "224.0.0.1", "::1", "::", "fe80::1", "fd00:ec2::254", "ff02::1", "2001:db8::1",
		"::ffff:10.0.0.1", "::ffff:169.254.169.254", "::10.0.0.1", "64:ff9b::10.0.0.1", "64:ff9b::a9fe:a9fe", "64:ff9b:1::a00:1",
		"2002:a00:1::", "2001:0:a00:1::", "88.99.1.2", "::ffff:88.99.1.2",
	} {
		for _, host := range []string{address, "example.org"} { // Written as it is, and as what a name leads to.
			server, addresses := dialed([]string{"*"}, address)
			_, err := server.open(net.JoinHostPort(host, "443"), server.Names)
			if refusal := Refusal(""); !errors.As(err, &refusal) || len(*addresses) > 0 {
				t.Errorf("%s as %s: got %v, dialed %v", address, host, err, *addresses)
			}
		}
	}
}

func TestOnlyPrivateHostsAreDialedInTheProvidersSubnets(t *testing.T) {
	subnets := []netip.Prefix{netip.MustParsePrefix("88.99.1.2/24"), netip.MustParsePrefix("2a01:4f8::2/64")}
	for _, address := range []string{"88.99.1.7", "::ffff:88.99.1.7", "64:ff9b::88.99.1.7", "2a01:4f8::7"} {
		server, addresses := dialed([]string{"*"}, address)
		server.Subnets = subnets
		server.Private = map[string][]netip.Addr{"mirror.test:443": {netip.MustParseAddr("88.99.1.7")}}
		if _, err := server.open("mirror.test:22", server.Names); !strings.Contains(err.Error(), advice) {
			t.Errorf("%s: got %v", address, err)
		}
		for _, host := range []string{address, "mirror.test", "88.99.2.7"} {
			server.open(net.JoinHostPort(host, "443"), server.Names)
		}
		if got := strings.Join(*addresses, " "); got != "88.99.1.7:443 88.99.2.7:443" {
			t.Errorf("%s: dialed %s", address, got)
		}
	}
}

func TestTheCheckedAddressIsDialed(t *testing.T) {
	server, addresses := dialed([]string{"*"}, "10.0.0.1", publicAddress, "64:ff9b::5db8:d70e", "2606:4700::1111")
	server.open("example.org:443", server.Names)
	got := strings.Join(*addresses, " ")
	if want := publicAddress + ":443 [64:ff9b::5db8:d70e]:443 [2606:4700::1111]:443"; got != want {
		t.Errorf("dialed %s, wanted %s", got, want)
	}
}

func TestNamesAndPortsThatAreRefused(t *testing.T) {
	names := []string{"example.org", "*.example.com"}
	for target, why := range map[string]string{
		"example.org:443":       "",
		"EXAMPLE.org.:443":      "",
		"a.b.example.com:80":    "",
		"example.com:443":       "example.com is not in the task's network",
		"badexample.com:443":    "badexample.com is not in the task's network",
		publicAddress + ":443":  publicAddress + " is not in the task's network",
		"example.org:25":        "port 25 is closed for all tasks",
		"example.org:025":       "port 25 is closed for all tasks",
		"example.org:65561":     `"65561" is not a port`,
		"example.org:0":         `"0" is not a port`,
		"example.org":           "expected a name and a port, such as example.org:443",
		"example.org:443:extra": "expected a name and a port, such as example.org:443",
	} {
		server, _ := dialed(names, publicAddress)
		_, err := server.open(target, server.Names)
		refusal := Refusal("")
		errors.As(err, &refusal)
		if string(refusal) != why {
			t.Errorf("%s: got %q, wanted %q", target, refusal, why)
		}
	}
}

func TestNumbersInOddFormsAreNoAddresses(t *testing.T) {
	// The server's own resolver takes these for names, and none exists.
	resolver := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("no name server")
	}}
	for _, host := range []string{"2130706433", "0x7f000001", "0x7f.1", "127.1", "0177.0.0.1", "10.0.0.1."} {
		server, addresses := dialed([]string{"*"})
		server.Resolve = resolver.LookupNetIP
		if _, err := server.open(host+":80", server.Names); err == nil || len(*addresses) > 0 {
			t.Errorf("%s: got %v, dialed %v", host, err, *addresses)
		}
	}
}

func TestCallersWithoutTheTokenGetNoAnswer(t *testing.T) {
	server, addresses := dialed([]string{"*"}, publicAddress)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	go server.Serve(listener)
	for line, answer := range map[string]string{
		"other example.org:443\n":            "",
		"example.org:443\n":                  "",
		strings.Repeat("x", 2000):            "",
		"token example.org:443\n":            "!example.org:443 does not answer: nobody is there",
		"token example.org:25\n":             "-unreachable port 25 is closed for all tasks",
		"GET http://example.org/ HTTP/1.1\n": "",
	} {
		conn, err := net.Dial("tcp", listener.Addr().String())
		must(t, err)
		io.WriteString(conn, line)
		if got, _ := io.ReadAll(conn); string(got) != answer {
			t.Errorf("%.40q: got %q, wanted %q", line, got, answer)
		}
		conn.Close()
	}
	if len(*addresses) != 1 {
		t.Errorf("dialed %v", *addresses)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
