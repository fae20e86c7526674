package door

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"dekuper.io/agent/internal/net/mesh"
	"dekuper.io/agent/internal/net/nettest"
)

const agentPort = "29399"

// Each agent has an address of its own in the loopback network.
var agents atomic.Int32

// site is a provider with its door and its workers' agents.
type site struct {
	t         testing.TB
	number    int
	ranks     []int
	seed      []byte // Of the lease's key.
	meshes    map[int]*mesh.Mesh
	addresses map[int]string
	orders    *json.Encoder
	states    chan []State // The newest report.
	at        string       // IP address of its door for others.
	port      int
	end       func()
}

func startSite(t testing.TB, number int, ranks ...int) *site {
	t.Helper()
	s := &site{t: t, number: number, ranks: ranks, at: "127.0.0.1"}
	s.seed = make([]byte, ed25519.SeedSize)
	rand.Read(s.seed)
	s.serve("127.0.0.1:0")
	return s
}

// startPair starts two joined sites with one worker each. Only the first dials.
func startPair(t testing.TB) (a, b *site) {
	t.Helper()
	a, b = startSite(t, 0, 0), startSite(t, 1, 1)
	a.join(true, b)
	b.join(false, a)
	return a, b
}

// serve starts the agents and the door.
func (s *site) serve(listen string) {
	s.t.Helper()
	s.meshes, s.addresses = map[int]*mesh.Mesh{}, map[int]string{}
	for _, rank := range s.ranks {
		s.addresses[rank] = nettest.Address(agents.Add(1))
		s.meshes[rank] = serveAgent(s.t, s.addresses[rank])
	}
	s.startDoor(listen)
	s.t.Cleanup(func() { s.end() })
}

func serveAgent(t testing.TB, address string) *mesh.Mesh {
	m := &mesh.Mesh{Port: agentPort}
	listener, err := net.Listen("tcp", net.JoinHostPort(address, agentPort))
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := m.Pipe
		if r.URL.Path == "/wishes" {
			answer = m.Wishes
		}
		if !m.Admits(r) {
			http.Error(w, "wrong token", http.StatusForbidden)
		} else if err := answer(w, r); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
	}))
	return m
}

// startDoor starts the door in this process. `end` ends it as the end of its orders does.
func (s *site) startDoor(listen string) {
	s.t.Helper()
	orders, ordersEnd := io.Pipe()
	reports, reportsEnd := io.Pipe()
	done := make(chan error, 1)
	go func() { done <- Run(listen, true, orders, reportsEnd); reportsEnd.Close() }()
	s.orders = json.NewEncoder(ordersEnd)
	lines := json.NewDecoder(reports)
	var first struct{ Port int }
	must(s.t, lines.Decode(&first))
	s.port = first.Port
	states := make(chan []State, 1)
	s.states = states
	go func() {
		for {
			var next struct{ Links []State }
			if lines.Decode(&next) != nil {
				return
			}
			select { // Keep the newest.
			case <-states:
			default:
			}
			states <- next.Links
		}
	}()
	s.end = func() { ordersEnd.Close(); <-done }
}

func (s *site) publicKey() string {
	return hex.EncodeToString(ed25519.NewKeyFromSeed(s.seed).Public().(ed25519.PublicKey))
}

func (s *site) tokenFor(other *site) string {
	return fmt.Sprint("door ", s.number, " for ", other.number)
}

// join tells the agents and the door about the other sites. If not dials, only the others can dial.
func (s *site) join(dials bool, others ...*site) {
	s.t.Helper()
	workers := len(s.ranks)
	far := map[int]string{}
	for _, other := range others {
		workers += len(other.ranks)
		for _, rank := range other.ranks {
			far[rank] = other.publicKey()
		}
	}
	for rank, m := range s.meshes {
		near := map[int]string{}
		for other, address := range s.addresses {
			if other != rank {
				near[other] = address
			}
		}
		must(s.t, m.Set(mesh.Members{
			Rank: rank, Workers: workers, Key: hex.EncodeToString(s.seed), Token: "pods", Near: near, Far: far,
		}))
	}
	s.tellDoor(dials, others...)
}

func (s *site) tellDoor(dials bool, others ...*site) {
	s.t.Helper()
	pods := map[int]Pod{}
	for rank, address := range s.addresses {
		pods[rank] = Pod{net.JoinHostPort(address, agentPort), "pods"}
	}
	var far []Far
	for _, other := range others {
		var addresses []string
		if dials {
			addresses = []string{net.JoinHostPort(other.at, fmt.Sprint(other.port))}
		}
		far = append(far, Far{Site: other.number, Door: addresses, Token: other.tokenFor(s), Own: s.tokenFor(other), Ranks: other.ranks})
	}
	must(s.t, s.orders.Encode(order{Lease: "7:0", Pods: pods, Far: far}))
}

// connect connects as a program of a worker does.
func (s *site) connect(rank, to, port int) (*net.TCPConn, error) {
	address, number := s.meshes[rank].Lead(netip.AddrPortFrom(mesh.Address(to), uint16(port)))
	if number != 0 {
		return nil, number
	}
	conn, err := net.Dial("tcp", address.String())
	if err != nil {
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}

// accept hands each connection to an address to `answer` until the test ends, and returns the port.
func accept(t testing.TB, address netip.AddrPort, answer func(net.Conn)) (port int) {
	t.Helper()
	listener, err := net.Listen("tcp", address.String())
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go answer(conn)
		}
	}()
	return listener.Addr().(*net.TCPAddr).Port
}

// listen answers each connection to a worker with what it sent, after its end.
func listen(t testing.TB, rank int) (port int) {
	return accept(t, netip.AddrPortFrom(mesh.Address(rank), 0), func(conn net.Conn) {
		text, _ := io.ReadAll(conn)
		fmt.Fprintf(conn, "%s got %s from %s", conn.LocalAddr().(*net.TCPAddr).IP, text, conn.RemoteAddr().(*net.TCPAddr).IP)
		conn.Close()
	})
}

// exchange sends a word, closes its half, and returns the answer.
func exchange(conn *net.TCPConn, word string) (string, error) {
	defer conn.Close()
	io.WriteString(conn, word)
	conn.CloseWrite()
	text, err := io.ReadAll(conn)
	return string(text), err
}

func (s *site) expect(from, to, port int) {
	s.t.Helper()
	conn, err := s.connect(from, to, port)
	if err != nil {
		s.t.Errorf("worker %d cannot reach worker %d: %v", from, to, err)
		return
	}
	text, err := exchange(conn, "hello")
	if wanted := fmt.Sprintf("%s got hello from %s", mesh.Address(to), mesh.Address(from)); text != wanted || err != nil {
		s.t.Errorf("worker %d got %q from worker %d (%v), wanted %q", from, text, to, err, wanted)
	}
}

func TestEveryWorkerReachesEveryOtherAtAnyPort(t *testing.T) {
	t.Parallel()
	for title, dials := range map[string][2]bool{"both dial": {true, true}, "one dials": {true, false}, "the other dials": {false, true}} {
		t.Run(title, func(t *testing.T) {
			a, b := startSite(t, 0, 0, 1), startSite(t, 1, 2, 3)
			a.join(dials[0], b)
			b.join(dials[1], a)
			for to := range 4 {
				port := listen(t, to)
				for from := range 4 {
					if from == to {
						continue
					} else if from < 2 {
						a.expect(from, to, port)
					} else {
						b.expect(from, to, port)
					}
				}
			}
		})
	}
}

func TestAClosedPortRefusesConnections(t *testing.T) {
	t.Parallel()
	a, b := startSite(t, 0, 0, 1), startSite(t, 1, 2, 3)
	a.join(true, b)
	b.join(false, a)
	for _, to := range []int{1, 2} {
		if _, err := a.connect(0, to, 1); err != syscall.ECONNREFUSED {
			t.Errorf("worker %d: got %v, wanted a refusal", to, err)
		}
	}
}

func TestAPortWhoseQueueIsFullKeepsConnectionsWaiting(t *testing.T) {
	t.Parallel()
	a, b := startSite(t, 0, 0, 1), startSite(t, 1, 2)
	a.join(true, b)
	b.join(false, a)
	var both sync.WaitGroup
	for _, to := range []int{1, 2} {
		listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: mesh.Address(to).AsSlice()})
		must(t, err)
		defer listener.Close()
		socket, _ := listener.SyscallConn()
		socket.Control(func(number uintptr) { must(t, syscall.Listen(int(number), 0)) }) // Room for one.
		first, err := net.Dial("tcp", listener.Addr().String())
		must(t, err)
		defer first.Close()
		time.AfterFunc(5500*time.Millisecond, func() { // Later than an agent's own dial gives up.
			// A dial that gives up just as it succeeds leaves a connection behind, which would fill the queue again.
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				defer conn.Close()
			}
		})
		both.Go(func() {
			if conn, err := a.connect(0, to, listener.Addr().(*net.TCPAddr).Port); err != nil {
				t.Errorf("worker %d: %v", to, err)
			} else {
				conn.Close()
			}
		})
	}
	both.Wait()
}

// Not in parallel: its handshakes would keep the other tests' doors from answering in time.
func TestHundredsOfConnectionsAtOnce(t *testing.T) {
	_, b := startPair(t)
	port := listen(t, 0)
	connections := 200
	if testing.Short() { // The race detector makes handshakes five times as costly, and all share one time limit.
		connections = 70
	}
	done := make(chan error)
	for at := range connections {
		go func() {
			conn, err := b.connect(1, 0, port)
			if err == nil {
				size := at
				if at%32 < 2 { // Up to several batches of records, with a rest and without.
					size = 4096*at + at%2
				}
				word := make([]byte, size)
				rand.Read(word)
				var text string
				text, err = exchange(conn, string(word))
				if err == nil && !bytes.Contains([]byte(text), word) {
					err = fmt.Errorf("got %d other bytes", len(text))
				}
			}
			done <- err
		}()
	}
	for range connections {
		must(t, <-done)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
