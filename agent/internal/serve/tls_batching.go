package serve

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"sync"
)

// batchBytes is how much is read or written per system call. TLS by itself makes one call per 16 KiB record,
// and each call wakes the process at the other end.
const batchBytes = 128 << 10

// batchingConn sits underneath a TLS connection, and combines several records into one system call.
type batchingConn struct {
	net.Conn
	// reader replaces the connection's own Read method if it is not nil.
	reader io.Reader

	// lock guards the fields below. It is needed because TLS may also write from within a Read.
	lock       sync.Mutex
	isBatching bool
	pending    []byte
}

func (b *batchingConn) Read(buffer []byte) (int, error) {
	if b.reader == nil {
		return b.Conn.Read(buffer)
	}
	return b.reader.Read(buffer)
}

func (b *batchingConn) Write(bytes []byte) (int, error) {
	b.lock.Lock()
	defer b.lock.Unlock()
	if !b.isBatching {
		return b.Conn.Write(bytes)
	}
	b.pending = append(b.pending, bytes...)
	return len(bytes), nil
}

// setBatching flushes pending writes, and sets whether later writes are buffered.
func (b *batchingConn) setBatching(isBatching bool) (err error) {
	b.lock.Lock()
	defer b.lock.Unlock()
	if len(b.pending) > 0 {
		_, err = b.Conn.Write(b.pending)
	}
	b.isBatching, b.pending = isBatching, b.pending[:0]
	return err
}

// copyFromTLS is like io.Copy from a TLS connection that wraps a batchingConn. The plaintext is buffered, and
// flushed before each read from the network.
func copyFromTLS(to io.Writer, from *tls.Conn) {
	transport := from.NetConn().(*batchingConn)
	out := bufio.NewWriterSize(struct{ io.Writer }{to}, 2*batchBytes)
	transport.reader = bufio.NewReaderSize(flushingReader{transport.Conn, out}, batchBytes)
	// The anonymous structs hide ReadFrom, which would bypass the buffer.
	_, _ = io.Copy(struct{ io.Writer }{out}, from)
	_ = out.Flush()
}

// flushingReader flushes its writer before each read, so that no data stays buffered while the read blocks.
type flushingReader struct {
	in  io.Reader
	out *bufio.Writer
}

func (f flushingReader) Read(buffer []byte) (int, error) {
	if err := f.out.Flush(); err != nil {
		return 0, err
	}
	return f.in.Read(buffer)
}

// copyToTLS is like io.Copy to a TLS connection that wraps a batchingConn.
func copyToTLS(to *tls.Conn, from io.Reader) {
	transport := to.NetConn().(*batchingConn)
	for buffer := make([]byte, batchBytes); ; {
		length, err := from.Read(buffer)
		if err != nil {
			return
		}
		_ = transport.setBatching(true)
		_, err = to.Write(buffer[:length])
		flushErr := transport.setBatching(false)
		if err != nil || flushErr != nil {
			return
		}
	}
}
