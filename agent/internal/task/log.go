package task

import (
	"sync"
	"time"
)

// The log keeps as much as the daemon does, so that a burst loses nothing, however slowly it is read.
const (
	logKeeps     = 8 << 20 // Bytes from its beginning.
	logBlock     = 1 << 20
	logTailKeeps = 56 * logBlock // Bytes from its end.
)

// Log is what the commands of all attempts wrote. Offsets count from the first byte that was ever written.
type Log struct {
	News      News
	lock      sync.Mutex
	head      []byte                          // The first bytes.
	tail      [logTailKeeps / logBlock][]byte // A ring of the last bytes, whose blocks are allocated when they are needed.
	written   int64
	writtenAt time.Time
}

func (l *Log) Write(text []byte) (int, error) {
	l.lock.Lock()
	if len(text) > 0 {
		l.writtenAt = time.Now()
	}
	room := min(logKeeps-len(l.head), len(text))
	l.head = append(l.head, text[:room]...)
	l.written += int64(room)
	for rest := text[room:]; len(rest) > 0; {
		length := copy(l.blockFrom(l.written), rest)
		l.written += int64(length)
		rest = rest[length:]
	}
	l.lock.Unlock()
	l.News.tell()
	return len(text), nil
}

// writeNotice adds one of the agent's messages, on a line of its own.
func (l *Log) writeNotice(text string) {
	last := []byte{'\n'}
	l.Read(max(0, l.size()-1), last)
	if last[0] != '\n' {
		l.Write([]byte{'\n'})
	}
	l.Write([]byte("dekuper: " + text + "\n"))
}

// WrittenAt returns the time of the last output.
func (l *Log) WrittenAt() time.Time {
	l.lock.Lock()
	defer l.lock.Unlock()
	return l.writtenAt
}

// clear begins a new log.
func (l *Log) clear() {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.head, l.written = nil, 0
	clear(l.tail[:])
}

func (l *Log) size() int64 {
	l.lock.Lock()
	defer l.lock.Unlock()
	return l.written
}

// Begin returns the first offset from the wanted one on that can be read.
func (l *Log) Begin(offset int64) int64 {
	l.lock.Lock()
	defer l.lock.Unlock()
	if offset >= int64(len(l.head)) {
		offset = max(offset, l.tailBegins())
	}
	return min(max(offset, 0), l.written)
}

// Read copies bytes from an offset on. inGap is true if the log has dropped them. Otherwise a length of 0 means its current end.
func (l *Log) Read(offset int64, into []byte) (length int, inGap bool) {
	l.lock.Lock()
	defer l.lock.Unlock()
	if offset < int64(len(l.head)) {
		return copy(into, l.head[offset:]), false
	}
	if offset < l.tailBegins() {
		return 0, true
	}
	if offset > l.written { // The reader is of the log before.
		return 0, true
	}
	into = into[:min(int64(len(into)), l.written-offset)]
	for length < len(into) {
		length += copy(into[length:], l.blockFrom(offset+int64(length)))
	}
	return length, false
}

// blockFrom returns the ring from an offset after the head to the end of that offset's block.
func (l *Log) blockFrom(offset int64) []byte {
	at := (offset - logKeeps) % logTailKeeps
	block := &l.tail[at/logBlock]
	if *block == nil {
		*block = make([]byte, logBlock)
	}
	return (*block)[at%logBlock:]
}

func (l *Log) tailBegins() int64 { return max(l.written-logTailKeeps, int64(len(l.head))) }
