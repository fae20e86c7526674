package mesh

import (
	"crypto/ed25519"
	"crypto/tls"
	"encoding/hex"
	"net"
	"net/netip"
	"strings"
	"testing"
)

func TestAddressesStandForAWorkerAndAPort(t *testing.T) {
	const listener = 40_000
	for text, wanted := range map[string]target{
		"127.1.0.1:5000":                               {0, 5000},
		"127.1.0.254:1":                                {253, 1},
		"[::ffff:127.1.0.3]:65535":                     {2, 65535},
		target{0, 5000}.disguise(listener).String():    {0, 5000},
		target{253, 65535}.disguise(listener).String(): {253, 65535},
	} {
		if got, found := targetOf(netip.MustParseAddrPort(text), listener); !found || got != wanted {
			t.Errorf("%s: got %v, %v", text, got, found)
		}
	}
	for _, text := range []string{"127.0.0.1:5000", "127.1.0.0:5000", "127.1.1.1:5000", "127.5.0.1:5000", "10.0.0.1:40000", "0.0.0.0:40000"} {
		if got, found := targetOf(netip.MustParseAddrPort(text), listener); found {
			t.Errorf("%s: got %v", text, got)
		}
	}
}

func TestWrongMembersAreRefusedByName(t *testing.T) {
	right := func() Members {
		return Members{
			Rank: 0, Workers: 3, Key: strings.Repeat("01", 32), Token: "t",
			Near: map[int]string{1: "10.0.0.7"}, Far: map[int]string{2: strings.Repeat("02", 32)},
		}
	}
	for field, change := range map[string]func(*Members){
		"`workers`": func(m *Members) { m.Workers = 255 },
		"`rank`":    func(m *Members) { m.Rank = 3 },
		"`key`":     func(m *Members) { m.Key = "01" },
		"`token`":   func(m *Members) { m.Token = "" },
		"`near`":    func(m *Members) { m.Near[1] = "worker-1" },
		"`far`":     func(m *Members) { m.Far[2] = "02" },
		"worker 0":  func(m *Members) { m.Far[0] = m.Far[2] },
	} {
		members, m := right(), &Mesh{}
		change(&members)
		if err := m.Set(members); err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("%s: got %v", field, err)
		}
		if m.IsOn() {
			t.Errorf("%s: the mesh is on", field)
		}
	}
	if err := (&Mesh{}).Set(right()); err != nil {
		t.Error(err)
	}
}

func TestAWorkerThatAnswersWithoutAQuestionLosesItsPipe(t *testing.T) {
	identity, err := identify(strings.Repeat("01", 32))
	if err != nil {
		t.Fatal(err)
	}
	key := hex.EncodeToString(identity.PrivateKey.(ed25519.PrivateKey).Public().(ed25519.PublicKey))
	near, there := net.Pipe()
	go tls.Server(there, secure(identity, key)).Write([]byte{1, 1})
	f := newFar(&Mesh{}, 1, key)
	way := &spared{tls.Client(near, secure(identity, key)), make(chan byte, 1)}
	f.ready = []*spared{way}
	f.listen(way)
	if len(f.ready) > 0 {
		t.Error("the pipe still waits for use")
	}
}
