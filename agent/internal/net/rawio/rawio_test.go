package rawio

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, got, wanted error) {
	t.Helper()
	if !errors.Is(got, wanted) {
		t.Fatalf("got %v, expected %v", got, wanted)
	}
}

// pair returns both ends of a connection.
func pair(t *testing.T) (dialed, accepted Conn) {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	defer listener.Close()
	one, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	must(t, err)
	other, err := listener.AcceptTCP()
	must(t, err)
	t.Cleanup(func() { one.Close(); other.Close() })
	return Conn{one}, Conn{other}
}

// spliced returns two ends with a Splice from the first to the second, the bytes that it counts, and its result.
func spliced(t *testing.T) (sender, receiver Conn, counted *int64, result chan error) {
	sender, from := pair(t)
	to, receiver := pair(t)
	counted, result = new(int64), make(chan error, 1)
	go func() {
		err := Splice(to.TCPConn, from.TCPConn, func(bytes int64) { *counted += bytes })
		to.CloseWrite()
		result <- err
	}()
	return sender, receiver, counted, result
}

func reset(conn Conn) {
	conn.SetLinger(0)
	conn.Close()
}

func TestMoreBytesThanAllBuffersHoldArriveUnchanged(t *testing.T) {
	sender, receiver, counted, result := spliced(t)
	sent := make([]byte, 40<<20+1)
	rand.Read(sent)
	go func() {
		sender.Write(sent)
		sender.CloseWrite()
	}()
	time.Sleep(100 * time.Millisecond) // The buffers fill up, so that writes are cut short.
	received, err := io.ReadAll(receiver)
	must(t, errors.Join(err, <-result))
	if !bytes.Equal(received, sent) || *counted != int64(len(sent)) {
		t.Fatalf("%d bytes were sent, %d counted, and %d arrived", len(sent), *counted, len(received))
	}
}

func TestSpliceFailsIfEitherEndIsReset(t *testing.T) {
	sender, _, _, result := spliced(t)
	reset(sender)
	expect(t, <-result, syscall.ECONNRESET)

	sender, receiver, _, result := spliced(t)
	reset(receiver)
	go sender.Write(make([]byte, 1<<20))
	if err := <-result; !errors.Is(err, syscall.EPIPE) {
		expect(t, err, syscall.ECONNRESET)
	}
}

func TestAResetIsNoRegularEnd(t *testing.T) {
	conn, other := pair(t)
	reset(other)
	_, err := conn.Read(make([]byte, 1))
	expect(t, err, syscall.ECONNRESET)
	_, err = conn.Write([]byte{0})
	expect(t, err, syscall.EPIPE)
}

func TestDeadlinesAndCloseEndAWait(t *testing.T) {
	conn, _ := pair(t)
	conn.SetDeadline(time.Now().Add(20 * time.Millisecond))
	_, err := conn.Write(make([]byte, 64<<20))
	expect(t, err, os.ErrDeadlineExceeded)
	conn.SetDeadline(time.Time{})
	time.AfterFunc(20*time.Millisecond, func() { conn.Close() })
	_, err = conn.Read(make([]byte, 1))
	expect(t, err, net.ErrClosed)
}

func TestReadNowDoesNotWait(t *testing.T) {
	conn, other := pair(t)
	into := make([]byte, 8)
	if length, err := conn.ReadNow(into); length != 0 || err != nil {
		t.Fatalf("got %d bytes and %v from a silent connection", length, err)
	}
	other.Write([]byte("abc"))
	conn.Read(into[:1]) // Waits until they are there.
	if length, err := conn.ReadNow(into); string(into[:length]) != "bc" || err != nil {
		t.Fatalf("got %q and %v", into[:length], err)
	}
}

func TestBytesBehindUrgentDataArrive(t *testing.T) {
	sender, receiver, _, result := spliced(t)
	socket, err := sender.SyscallConn()
	must(t, err)
	sender.Write([]byte("before "))
	socket.Control(func(number uintptr) { must(t, syscall.Sendto(int(number), []byte("!"), syscall.MSG_OOB, nil)) })
	sender.Write([]byte("behind"))
	sender.CloseWrite()
	received, err := io.ReadAll(receiver)
	must(t, errors.Join(err, <-result))
	if string(received) != "before behind" {
		t.Fatalf("got %q", received)
	}
}

func TestAFloodAfterASilenceMakesWayForOtherGoroutines(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // A collection would interrupt the flood too.
	conn, other := pair(t)
	socket, err := other.File()
	must(t, err)
	defer socket.Close()
	sender := exec.Command("sh", "-c", "sleep 0.2; echo") // A timer of this process would wake the monitor thread.
	sender.Stdout = socket
	must(t, sender.Start())
	defer sender.Wait()
	_, err = conn.Read(make([]byte, 1))
	must(t, err)
	var hasRun atomic.Bool
	go hasRun.Store(true)
	flood := func(uintptr) (uintptr, syscall.Errno) { return 1, 0 }
	for reads := 0; !hasRun.Load(); reads++ {
		if reads == 20_000_000 {
			t.Fatal("no other goroutine has run")
		}
		try(conn.TCPConn, syscall.RawConn.Read, "read", flood)
	}
}
