package door

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
)

// up waits until the door has moved bytes.
func (s *site) up() {
	s.t.Helper()
	for links := range s.states {
		if len(links) > 0 && links[0].Sent > 0 {
			return
		}
	}
}

func TestAWorkerWithAnotherKeyIsNotReached(t *testing.T) {
	t.Parallel()
	a, b := startSite(t, 0, 0), startSite(t, 1, 1)
	right := b.seed
	b.seed = make([]byte, len(right))
	a.join(true, b)
	b.seed = right
	b.join(false, a)
	port := listen(t, 1)
	reached := make(chan error, 1)
	go func() {
		conn, err := a.connect(0, 1, port)
		if err == nil {
			_, err = exchange(conn, "hello")
		}
		reached <- err
	}()
	a.up()
	select {
	case err := <-reached:
		t.Fatalf("the connection was decided too early: %v", err)
	default:
	}
	a.join(true, b) // Now with the right key.
	if err := <-reached; err != nil {
		t.Error(err)
	}
}

func TestADoorThatRestartsBreaksConnectionsAndMakesNewOnes(t *testing.T) {
	t.Parallel()
	a, b := startPair(t)
	port := listen(t, 1)
	conn, err := a.connect(0, 1, port)
	must(t, err)
	fmt.Fprint(conn, "hello")
	b.end()
	if text, err := io.ReadAll(conn); err == nil {
		t.Errorf("the connection ended regularly, with %q", text)
	}
	b.startDoor(fmt.Sprintf("127.0.0.1:%d", b.port))
	b.tellDoor(false, a)
	a.expect(0, 1, port)
	b.expect(1, 0, listen(t, 0))
}

func TestAClosedLeaseLosesItsConnections(t *testing.T) {
	t.Parallel()
	a, b := startPair(t)
	conn, err := a.connect(0, 1, listen(t, 1))
	must(t, err)
	must(t, b.orders.Encode(map[string]any{"lease": "7:0", "pods": map[int]Pod{}}))
	if _, err := io.ReadAll(conn); err == nil {
		t.Error("the connection ended regularly")
	}
	for links := range a.states { // The other door is told why.
		if len(links) > 0 && strings.Contains(links[0].Error, "no such lease") {
			return
		}
	}
}

func TestAProviderCanNeitherSpeakForAnotherNorStayAfterItsEnd(t *testing.T) {
	t.Parallel()
	a, b, c := startSite(t, 0, 0), startSite(t, 1, 1), startSite(t, 2, 2)
	a.join(true, b, c)
	b.join(true, a, c)
	c.join(true, a, b)
	port := listen(t, 0)
	staying, err := b.connect(1, 0, port)
	must(t, err)
	leaving, err := c.connect(2, 0, port)
	must(t, err)
	_, err = dialer{isPrivate: true}.dial(t.Context(), fmt.Sprint("127.0.0.1:", a.port), hello{From: 1}, a.tokenFor(c))
	if err == nil || !strings.Contains(err.Error(), "runs neither") {
		t.Errorf("got %v", err)
	}
	a.tellDoor(true, b)
	if _, err := io.ReadAll(leaving); err == nil {
		t.Error("the connection ended regularly")
	}
	_, err = exchange(staying, "hello")
	must(t, err)
}

func TestMeasureTellsWhyADoorCannotBeReached(t *testing.T) {
	t.Parallel()
	got := dialer{isPrivate: true}.measure(t.Context(), []string{"127.0.0.1:0"}, 8)
	if got.ID != 8 || !strings.Contains(got.Error, "127.0.0.1:0: ") || !strings.Contains(got.Error, "refused") {
		t.Errorf("got %+v", got)
	}
	private := fmt.Sprint("localhost:", startSite(t, 0, 0).port)
	if got := (dialer{}).measure(t.Context(), []string{private}, 9); !strings.Contains(got.Error, "no public address") {
		t.Errorf("got %+v", got)
	}
}

func TestStrangersDoNotQueueForMeasurementsWithoutEnd(t *testing.T) {
	t.Parallel()
	address := fmt.Sprintf("127.0.0.1:%d", startSite(t, 0, 0).port)
	answers := make(chan error, 2*mostWaiting)
	for range cap(answers) {
		go func() {
			conn, err := dialer{isPrivate: true}.dial(t.Context(), address, hello{Measure: true}, "")
			if err == nil {
				defer conn.Close()
				<-t.Context().Done()
			}
			answers <- err
		}()
	}
	for range mostWaiting { // One is measured, and the others wait.
		if err := <-answers; !strings.Contains(err.Error(), errBusy.Error()) {
			t.Fatal(err)
		}
	}
	if got := (dialer{isPrivate: true}).measure(t.Context(), []string{address}, 1); got != (measured{ID: 1}) {
		t.Errorf("a busy door counts as reached, without a rate; got %+v", got)
	}
}

func TestSilentStrangersDoNotKeepDoorsOut(t *testing.T) {
	t.Parallel()
	address := fmt.Sprintf("127.0.0.1:%d", startSite(t, 0, 0).port)
	for range 2 * mostStrangers {
		conn, err := net.Dial("tcp", address)
		must(t, err)
		defer conn.Close()
	}
	_, err := dialer{isPrivate: true}.dial(t.Context(), address, hello{}, "token")
	if err == nil || !strings.Contains(err.Error(), "no such lease") {
		t.Errorf("got %v", err)
	}
}
