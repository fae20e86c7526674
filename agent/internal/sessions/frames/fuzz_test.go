package frames

import (
	"bytes"
	"io"
	"testing"
	"testing/iotest"
)

// FuzzFrames checks that no frame allocates more than its limit, and that writing the frames that were read
// gives the same bytes again.
func FuzzFrames(f *testing.F) {
	f.Add([]byte("\x01\x00\x00\x00\x02hi\x02\x00\x00\x00\x00\x03\x00\x00\x00\x0e{\"exitCode\":3}"))
	f.Add([]byte("\x01\x00\x10\x00\x01"))
	f.Add([]byte("\x03\x00\x00\x00\x04nu"))
	f.Fuzz(func(t *testing.T, sent []byte) {
		var rewritten, wantOutput, output bytes.Buffer
		reader, writer := iotest.HalfReader(bytes.NewReader(sent)), Writer{Out: &rewritten}
		hasEnded := false
		for !hasEnded {
			stream, payload, err := Read(reader)
			if cap(payload) > maxFrame {
				t.Fatalf("a frame allocated %d bytes", cap(payload))
			}
			if err != nil {
				break
			}
			writer.Stream(stream).Write(payload)
			if stream == Stdout {
				wantOutput.Write(payload)
			}
			hasEnded = stream == End
		}
		if !bytes.HasPrefix(sent, rewritten.Bytes()) {
			t.Errorf("the frames were read as %q", &rewritten)
		}
		if _, err := Join(bytes.NewReader(sent), &output, io.Discard); err == nil && !hasEnded {
			t.Error("a session that was cut off has an exit code")
		}
		if output.String() != wantOutput.String() {
			t.Errorf("got the output %q, wanted %q", &output, &wantOutput)
		}
	})
}
