package task

import (
	"bytes"
	"testing"
)

func TestLogReadsBackWhateverTheSizeOfWrites(t *testing.T) {
	for _, size := range []int{1000, logKeeps, logKeeps + 1, logKeeps + logTailKeeps, 2*logTailKeeps + 12345} {
		text := bytes.Repeat([]byte("all but a power of two"), size/22+1)[:size]
		log := &Log{}
		for rest := text; len(rest) > 0; {
			n := min(len(rest), 99991)
			log.Write(rest[:n])
			rest = rest[n:]
		}
		for _, from := range []int64{0, log.Begin(logKeeps), log.Begin(int64(size) - 10), int64(size)} {
			var got []byte
			buffer := make([]byte, 65537)
			for {
				n, _ := log.Read(from+int64(len(got)), buffer)
				if n == 0 {
					break
				}
				got = append(got, buffer[:n]...)
			}
			if !bytes.Equal(got, text[from:from+int64(len(got))]) {
				t.Errorf("%d bytes, read from %d: wrong bytes", size, from)
			}
			if (from >= logKeeps || size <= 64<<20) && from+int64(len(got)) != int64(size) {
				t.Errorf("%d bytes, read from %d: ends after %d", size, from, len(got))
			}
		}
	}
}

func TestLogEndsAReaderThatFellBehind(t *testing.T) {
	log := &Log{}
	log.Write(make([]byte, logKeeps+logTailKeeps+100))
	if _, inGap := log.Read(logKeeps+50, make([]byte, 10)); !inGap {
		t.Error("a read from the gap goes on")
	}
}
