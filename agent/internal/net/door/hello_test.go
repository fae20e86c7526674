package door

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"dekuper.io/agent/internal/protocol"
)

func TestRelayOfAnotherProtocolIsToldWhoMustUpgrade(t *testing.T) {
	t.Parallel()
	a, _ := startPair(t)
	for number, want := range map[int]string{
		protocol.Number + 1: "-its provider must upgrade",
		protocol.Number - 1: "-the caller's provider must upgrade",
	} {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", a.port))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		json.NewEncoder(conn).Encode(hello{Measure: true, Protocol: number})
		answer, _ := io.ReadAll(conn)
		if got := string(answer[min(nonceSize, len(answer)):]); !strings.HasPrefix(got, want) {
			t.Errorf("protocol %d: got %q", number, got)
		}
	}
}
