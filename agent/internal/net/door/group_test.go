package door

import (
	"bytes"
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"dekuper.io/agent/internal/net/mesh"
	"dekuper.io/agent/internal/net/nettest"
)

// groupSeats is the size of the tests' group. Each seat has one worker.
const groupSeats = 3

// startStrictDoor starts a door that may dial no private address, and returns where its orders go.
func startStrictDoor(t *testing.T) *json.Encoder {
	orders, ordersEnd := io.Pipe()
	done := make(chan error, 1)
	go func() { done <- Run("127.0.0.1:0", false, orders, io.Discard) }()
	t.Cleanup(func() { ordersEnd.Close(); <-done })
	return json.NewEncoder(ordersEnd)
}

// startReplica starts the agent of a lease that shares its door with others. Each lease has a number of its own.
func startReplica(t *testing.T, door *json.Encoder, lease, seat int) *site {
	address := nettest.Address(agents.Add(1))
	return &site{
		t: t, number: lease, ranks: []int{seat}, seed: bytes.Repeat([]byte{byte(lease + 1)}, ed25519.SeedSize), orders: door,
		addresses: map[int]string{seat: address}, meshes: map[int]*mesh.Mesh{seat: serveAgent(t, address)},
	}
}

// seat tells a replica's agent and door who has the other seats.
func (s *site) seat(others ...*site) {
	s.t.Helper()
	rank, keys, far := s.ranks[0], map[int]string{}, []Far{}
	for _, other := range others {
		keys[other.ranks[0]] = other.publicKey()
		far = append(far, Far{Site: other.ranks[0], Token: other.tokenFor(s), Own: s.tokenFor(other), Ranks: other.ranks, IsLocal: true})
	}
	must(s.t, s.meshes[rank].Set(mesh.Members{
		Rank: rank, Workers: groupSeats, Key: hex.EncodeToString(s.seed), Token: "pods", Far: keys, IsGroup: true,
	}))
	pods := map[int]Pod{rank: {net.JoinHostPort(s.addresses[rank], agentPort), "pods"}}
	must(s.t, s.orders.Encode(order{Lease: fmt.Sprint(s.number, ":0"), Pods: pods, Far: far}))
}

func TestReplicasAtOneDoorReachEachOtherAndWaitForNoVacantSeat(t *testing.T) {
	t.Parallel()
	door := startStrictDoor(t)
	lead, replica := startReplica(t, door, 0, 0), startReplica(t, door, 1, 1)
	lead.seat(replica)
	replica.seat(lead)
	lead.expect(0, 1, listen(t, 1))
	replica.expect(1, 0, listen(t, 0))
	if _, err := lead.connect(0, 2, 1); err != syscall.EHOSTUNREACH {
		t.Errorf("the vacant seat: got %v", err)
	}
}

func TestASeatChangesHandsWhileOtherConnectionsGoOn(t *testing.T) {
	t.Parallel()
	door := startStrictDoor(t)
	lead, replica := startReplica(t, door, 0, 0), startReplica(t, door, 1, 1)
	lead.seat(replica)
	replica.seat(lead)
	open, err := lead.connect(0, 1, listen(t, 1))
	must(t, err)
	for _, lease := range []int{2, 3} {
		newcomer := startReplica(t, door, lease, 2)
		newcomer.seat(lead)
		lead.seat(replica, newcomer)
		lead.expect(0, 2, listen(t, 2))
		newcomer.expect(2, 0, listen(t, 0))
	}
	if text, err := exchange(open, "hello"); text != "127.1.0.2 got hello from 127.1.0.1" || err != nil {
		t.Errorf("got %q, %v", text, err)
	}
}

func TestAnEndedReplicaRefusesNewConnectionsButItsLastBytesArrive(t *testing.T) {
	t.Parallel()
	door := startStrictDoor(t)
	lead, replica := startReplica(t, door, 0, 0), startReplica(t, door, 1, 1)
	lead.seat(replica)
	replica.seat(lead)
	port := accept(t, netip.AddrPortFrom(mesh.Address(1), 0), func(conn net.Conn) {
		io.WriteString(conn, "last words")
		conn.Close()
	})
	open, err := lead.connect(0, 1, port)
	must(t, err)
	defer open.Close()
	members := lead.meshes[0].Members()
	members.Ended = []int{1}
	must(t, lead.meshes[0].Set(members))
	if _, err := lead.connect(0, 1, port); err != syscall.EHOSTUNREACH {
		t.Errorf("a new connection: got %v", err)
	}
	if text, err := io.ReadAll(open); string(text) != "last words" || err != nil {
		t.Errorf("got %q, %v", text, err)
	}
}
