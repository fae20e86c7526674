package gateway

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
)

func TestAPrivateHostIsDialedOnlyByItsNameAndPortForATaskThatAllowsIt(t *testing.T) {
	private, err := parsePrivate("mirror.example.net:443=10.0.0.8 mirror.example.net:443=fd12::8")
	must(t, err)
	for _, try := range []struct{ allowed, target, dialed string }{
		{"*", "Mirror.example.net.:0443", "10.0.0.8:443 [fd12::8]:443"},
		{"*", "mirror.example.net:22", ""},
		{"*", "other.example.net:443", ""},
		{"*", "10.0.0.8:443", ""},
		{"example.org", "mirror.example.net:443", ""},
	} {
		server, addresses := dialed([]string{try.allowed}, "10.0.0.8")
		server.Private = private
		server.open(try.target, server.Names)
		if got := strings.Join(*addresses, " "); got != try.dialed {
			t.Errorf("%v: dialed %q", try, got)
		}
	}
}

func TestPrivateHostsMustHaveGlobalUnicastAddresses(t *testing.T) {
	for _, address := range []string{"127.0.0.1", "169.254.169.254", "::ffff:169.254.169.254", "0.0.0.0", "name", ""} {
		if _, err := parsePrivate("a.example.net:443=" + address); err == nil {
			t.Errorf("%q was taken", address)
		}
	}
}

func TestARefusalHasAdviceIfTheProviderCouldLiftIt(t *testing.T) {
	for address, hasAdvice := range map[string]bool{"10.0.0.8": true, "": true, "127.0.0.1": false, "88.99.1.2": false} {
		server, _ := dialed([]string{"*"}, address)
		if address == "" {
			server.Resolve = func(context.Context, string, string) ([]netip.Addr, error) {
				return nil, &net.DNSError{IsNotFound: true}
			}
		}
		_, err := server.open("example.org:443", server.Names)
		if refusal := Refusal(""); !errors.As(err, &refusal) || strings.HasSuffix(err.Error(), advice) != hasAdvice {
			t.Errorf("%q: got %v", address, err)
		}
	}
}
