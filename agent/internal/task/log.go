package task

import (
	"sync"
	"time"
)

// Bytes that the log keeps from its beginning, and as many from its end.
const logKeeps = 8 << 20

// Log is what the commands of all attempts wrote. Offsets count from the first byte that was ever written.
type Log struct {
	News      News
	lock      sync.Mutex
	head      []byte // The first bytes.
	tail      []byte // The last bytes, up to twice as many as it keeps, so that they seldom move.
	written   int64
	writtenAt time.Time
}

func (l *Log) Write(text []byte) (int, error) {
	l.lock.Lock()
	if l.written += int64(len(text)); len(text) > 0 {
		l.writtenAt = time.Now()
	}
	room := min(logKeeps-len(l.head), len(text))
	l.head = append(l.head, text[:room]...)
	if l.tail = append(l.tail, text[room:]...); len(l.tail) > 2*logKeeps {
		l.tail = l.tail[:copy(l.tail, l.tail[len(l.tail)-logKeeps:])]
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
	l.head, l.tail, l.written = nil, nil, 0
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
	return copy(into, l.tail[int64(len(l.tail))-(l.written-offset):]), false
}

func (l *Log) tailBegins() int64 { return max(l.written-logKeeps, int64(len(l.head))) }
