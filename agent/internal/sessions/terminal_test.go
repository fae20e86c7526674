package sessions

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"dekuper.io/agent/internal/sessions/frames"
)

// attachTo returns a caller's streams, and the command's end of them if that has started a terminal.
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

func send(to io.Writer, stream byte, payload string) {
	_, _ = (&frames.Writer{Out: to}).Stream(stream).Write([]byte(payload))
}

func expect(t *testing.T, from io.Reader, wantedStream byte, wanted string) {
	t.Helper()
	stream, payload, err := frames.Read(from)
	if err != nil || stream != wantedStream || string(payload) != wanted {
		t.Fatalf("got frame %d %.80q (%v), wanted %d %q", stream, payload, err, wantedStream, wanted)
	}
}

func TestATerminalOutlivesItsCallerAndServesSeveral(t *testing.T) {
	var set Set
	first, command := attachTo(t, &set)
	send(command, frames.Stdout, "step 1")
	expect(t, first, frames.Scrollback, "")
	expect(t, first, frames.Stdout, "step 1")
	_ = first.Close()
	if _, _, err := frames.Read(first); !errors.Is(err, io.EOF) {
		t.Errorf("a detached caller got %v", err)
	}

	second, _ := attachTo(t, &set)
	third, _ := attachTo(t, &set)
	go send(second, frames.Stdin, "exit\n")
	expect(t, command, frames.Stdin, "exit\n")
	send(command, frames.Stdout, "bye")
	send(command, frames.End, `{"exitCode":3}`)
	for _, caller := range []io.Reader{second, third} {
		expect(t, caller, frames.Scrollback, "step 1")
		expect(t, caller, frames.Stdout, "bye")
		expect(t, caller, frames.End, `{"exitCode":3}`)
	}
	if _, next := attachTo(t, &set); next == nil || set.direct != 1 {
		t.Error("an ended terminal kept its name or its slot")
	}
}

func TestAStalledCallerNeitherBlocksAJobNorFillsTheMemory(t *testing.T) {
	var set Set
	stalled, command := attachTo(t, &set)
	for range 200 {
		send(command, frames.Stdout, strings.Repeat("x", 60_000))
	}
	send(command, frames.Stdout, "done")
	send(command, frames.End, "{}")
	expect(t, stalled, frames.Scrollback, "")
	expect(t, stalled, frames.Stdout, skippedNotice)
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
