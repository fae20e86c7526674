// Package frames combines several streams into one. A pod and a caller use it to exchange the streams of a
// command that runs beside the task's.
package frames

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

// Streams. Stdin and Resize go to the pod, the others come from it. An empty frame ends its stream.
const (
	Stdin  = 0
	Stdout = 1
	Stderr = 2
	End    = 3 // JSON: Ending. It comes last.
	Resize = 4 // JSON: the new Size of the command's terminal.
	Got    = 5 // JSON: number of bytes received from the other side in this session, without frames of this kind.

	Scrollback = 6 // The recent output of a persistent terminal. It comes first, even if it is empty.
)

// Ending tells how a command ended.
type Ending struct {
	ExitCode int `json:"exitCode"` // 128 + the signal's number after a signal.
}

// Size is a terminal's, in characters.
type Size struct {
	Columns uint16 `json:"columns"`
	Rows    uint16 `json:"rows"`
}

const maxFrame = 1 << 20

// HeadBytes come before the bytes of each frame.
const HeadBytes = 5

// Writer writes frames: the stream's number (1 byte), a length (4 bytes, big endian) and the bytes.
type Writer struct {
	Out  io.Writer // Receives each frame in one call.
	lock sync.Mutex
}

// Stream returns the writer of one stream.
func (w *Writer) Stream(number byte) io.Writer { return stream{w, number} }

// End tells how a command ended. Nothing follows.
func (w *Writer) End(exitCode int) error {
	text, _ := json.Marshal(Ending{exitCode})
	_, err := w.Stream(End).Write(text)
	return err
}

type stream struct {
	writer *Writer
	number byte
}

func (s stream) Write(text []byte) (int, error) {
	s.writer.lock.Lock()
	defer s.writer.lock.Unlock()
	frame := binary.BigEndian.AppendUint32([]byte{s.number}, uint32(len(text)))
	if _, err := s.writer.Out.Write(append(frame, text...)); err != nil {
		return 0, err
	}
	return len(text), nil
}

// Read returns the next frame.
func Read(in io.Reader) (stream byte, text []byte, err error) {
	var head [5]byte
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return 0, nil, err
	}
	length := binary.BigEndian.Uint32(head[1:])
	if length > maxFrame {
		return 0, nil, fmt.Errorf("a frame has %d bytes; at most %d are allowed", length, maxFrame)
	}
	text = make([]byte, length)
	_, err = io.ReadFull(in, text)
	return head[0], text, err
}

// Join writes a command's output to stdout and stderr until it has ended, and returns its exit code.
func Join(in io.Reader, stdout, stderr io.Writer) (exitCode int, err error) {
	for {
		stream, text, err := Read(in)
		if err != nil {
			return 0, err
		}
		switch stream {
		case Stdout:
			stdout.Write(text)
		case Stderr:
			stderr.Write(text)
		case End:
			var ending Ending
			err := json.Unmarshal(text, &ending)
			return ending.ExitCode, err
		}
	}
}
