package sessions

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"dekuper.io/agent/internal/sessions/frames"
)

// attachTo attaches a caller to the test's terminal. If the call starts a new terminal, command is the
// command's side of the connection. Otherwise command is nil.
func attachTo(t *testing.T, set *Set) (caller, command io.ReadWriteCloser) {
	t.Helper()
	caller, err := set.Attach("first", func() (streams io.ReadWriteCloser, _ error) {
		streams, command = net.Pipe()
		t.Cleanup(func() { _ = command.Close() })
		return streams, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return caller, command
}

func sendFrame(to io.Writer, stream byte, payload string) {
	_, _ = (&frames.Writer{Out: to}).Stream(stream).Write([]byte(payload))
}

func expectFrame(t *testing.T, from io.Reader, wantedStream byte, wanted string) {
	t.Helper()
	stream, payload, err := frames.Read(from)
	if err != nil || stream != wantedStream || string(payload) != wanted {
		t.Fatalf("got frame %d %.80q (%v), wanted %d %q", stream, payload, err, wantedStream, wanted)
	}
}

func TestATerminalOutlivesItsCallerAndServesSeveral(t *testing.T) {
	var set Set
	first, command := attachTo(t, &set)
	sendFrame(command, frames.Stdout, "step 1")
	expectFrame(t, first, frames.Scrollback, "")
	expectFrame(t, first, frames.Stdout, "step 1")
	_ = first.Close()
	if _, _, err := frames.Read(first); !errors.Is(err, io.EOF) {
		t.Errorf("a detached caller got %v", err)
	}

	second, _ := attachTo(t, &set)
	third, _ := attachTo(t, &set)
	go sendFrame(second, frames.Stdin, "exit\n")
	expectFrame(t, command, frames.Stdin, "exit\n")
	sendFrame(command, frames.Stdout, "bye")
	sendFrame(command, frames.End, `{"exitCode":3}`)
	for _, caller := range []io.Reader{second, third} {
		expectFrame(t, caller, frames.Scrollback, "step 1")
		expectFrame(t, caller, frames.Stdout, "bye")
		expectFrame(t, caller, frames.End, `{"exitCode":3}`)
	}
	if _, next := attachTo(t, &set); next == nil || set.direct != 1 {
		t.Error("an ended terminal kept its name or its slot")
	}
}

func TestAStalledCallerNeitherBlocksAJobNorFillsTheMemory(t *testing.T) {
	var set Set
	stalled, command := attachTo(t, &set)
	for range 200 {
		sendFrame(command, frames.Stdout, strings.Repeat("x", 60_000))
	}
	sendFrame(command, frames.Stdout, "done")
	sendFrame(command, frames.End, "{}")
	expectFrame(t, stalled, frames.Scrollback, "")
	expectFrame(t, stalled, frames.Stdout, skippedNotice)
	_, rest, _ := frames.Read(stalled)
	if len(rest) < scrollbackBytes || len(rest) > 2*scrollbackBytes || !strings.HasSuffix(string(rest), "done") {
		t.Errorf("got %d bytes that are not the newest output", len(rest))
	}
}

func TestATerminalThatCannotStartTakesNoSlot(t *testing.T) {
	var set Set
	_, err := set.Attach("first", func() (io.ReadWriteCloser, error) { return nil, io.ErrClosedPipe })
	if !errors.Is(err, io.ErrClosedPipe) || set.direct != 0 {
		t.Errorf("got %v, with %d slots taken", err, set.direct)
	}
}
