package serve

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"sync"
)

// batchBytes move with one system call. TLS alone makes one for each record of 16 KiB, and each wakes the next process.
const batchBytes = 128 << 10

// batched is the connection under TLS, with what `copyIn` and `copyOut` need.
type batchingConn struct {
	net.Conn
	reader io.Reader // Replaces the connection's Read, unless it is nil.

	lock      sync.Mutex // Guards the fields below. TLS also writes while it reads.
	isBatching bool
	pending      []byte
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

// hold starts or ends a batch of writes.
func (b *batchingConn) setBatching(isBatching bool) (err error) {
	b.lock.Lock()
	defer b.lock.Unlock()
	if len(b.pending) > 0 {
		_, err = b.Conn.Write(b.pending)
	}
	b.isBatching, b.pending = isBatching, b.pending[:0]
	return err
}

// copyIn is io.Copy from a TLS connection over a `batched` one. It writes whenever it has decrypted all that has arrived.
func copyFromTLS(to io.Writer, from *tls.Conn) {
	transport, out := from.NetConn().(*batchingConn), bufio.NewWriterSize(struct{ io.Writer }{to}, 2*batchBytes)
	transport.reader = bufio.NewReaderSize(flushingReader{transport.Conn, out}, batchBytes)
	_, _ = io.Copy(struct{ io.Writer }{out}, from)
	_ = out.Flush()
}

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

// copyOut is io.Copy to such a connection.
func copyToTLS(to *tls.Conn, from io.Reader) {
	transport := to.NetConn().(*batchingConn)
	for buffer := make([]byte, batchBytes); ; {
		length, err := from.Read(buffer)
		if err != nil {
			return
		}
		_ = transport.setBatching(true)
		if _, err = to.Write(buffer[:length]); transport.setBatching(false) != nil || err != nil {
			return
		}
	}
}
