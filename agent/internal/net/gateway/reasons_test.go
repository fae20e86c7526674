package gateway

import (
	"strings"
	"testing"
)

func TestReleasedAgentsAndGatewaysExchangeRefusalsWithoutReasons(t *testing.T) {
	if got := encodeError([]byte("token example.org:443\n"), ReasonedRefusal{"no", Unlisted}); got != "-no" {
		t.Errorf("a released agent gets %q", got)
	}
	if extra := strings.TrimSpace(asksForReason); extra != "" {
		t.Errorf("a released gateway takes %q for part of the port", extra)
	}
	if got := decodeError('-', "no"); got != Refusal("no") {
		t.Errorf("a released gateway's answer reads as %#v", got)
	}
}
