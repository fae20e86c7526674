package proxy

import (
	"fmt"
	"testing"
)

func TestARefusalIsReportedWithItsHostPortAndReason(t *testing.T) {
	w := newWorld(t, echo)
	for target, wanted := range map[string]string{
		"example.com:443":       "",
		"example.com":           "",
		"example.com:25":        "example.com 25 unreachable",
		"other.example:443":     "other.example 443 unlisted",
		"intranet.example:8080": "intranet.example 8080 private",
	} {
		got := ""
		w.proxy.OnRefusal = func(host string, port int, reason string) { got = fmt.Sprintf("%s %d %s", host, port, reason) }
		if conn, err := w.proxy.dial(t.Context(), target); err == nil {
			conn.Close()
		}
		if got != wanted {
			t.Errorf("%s: got %q, wanted %q", target, got, wanted)
		}
	}
}
