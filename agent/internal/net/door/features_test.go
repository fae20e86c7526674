package door

import (
	"fmt"
	"strings"
	"testing"
)

func TestNewerRelayIsToldThatPeerMustUpgrade(t *testing.T) {
	t.Parallel()
	a, b := startPair(t)
	first := hello{From: 1, Needs: []string{"datagrams"}}
	_, err := dialer{isPrivate: true}.dial(t.Context(), fmt.Sprint("127.0.0.1:", a.port), first, a.tokenFor(b))
	if err == nil || !strings.Contains(err.Error(), `its provider must upgrade: it does not support "datagrams"`) {
		t.Errorf("got %v", err)
	}
}
