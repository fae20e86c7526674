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
type batched struct {
	net.Conn
	in io.Reader // Replaces the connection's Read, unless it is nil.

	lock      sync.Mutex // Guards the fields below. TLS also writes while it reads.
	isHolding bool
	held      []byte
}

func (b *batched) Read(into []byte) (int, error) {
	if b.in == nil {
		return b.Conn.Read(into)
	}
	return b.in.Read(into)
}

func (b *batched) Write(bytes []byte) (int, error) {
	b.lock.Lock()
	defer b.lock.Unlock()
	if !b.isHolding {
		return b.Conn.Write(bytes)
	}
	b.held = append(b.held, bytes...)
	return len(bytes), nil
}

// hold starts or ends a batch of writes.
func (b *batched) hold(isHolding bool) (err error) {
	b.lock.Lock()
	defer b.lock.Unlock()
	if len(b.held) > 0 {
		_, err = b.Conn.Write(b.held)
	}
	b.isHolding, b.held = isHolding, b.held[:0]
	return err
}

// copyIn is io.Copy from a TLS connection over a `batched` one. It writes whenever it has decrypted all that has arrived.
func copyIn(to io.Writer, from *tls.Conn) {
	under, out := from.NetConn().(*batched), bufio.NewWriterSize(struct{ io.Writer }{to}, 2*batchBytes)
	under.in = bufio.NewReaderSize(flushingFirst{under.Conn, out}, batchBytes)
	_, _ = io.Copy(struct{ io.Writer }{out}, from)
	_ = out.Flush()
}

type flushingFirst struct {
	in  io.Reader
	out *bufio.Writer
}

func (f flushingFirst) Read(into []byte) (int, error) {
	if err := f.out.Flush(); err != nil {
		return 0, err
	}
	return f.in.Read(into)
}

// copyOut is io.Copy to such a connection.
func copyOut(to *tls.Conn, from io.Reader) {
	under := to.NetConn().(*batched)
	for piece := make([]byte, batchBytes); ; {
		length, err := from.Read(piece)
		if err != nil {
			return
		}
		_ = under.hold(true)
		if _, err = to.Write(piece[:length]); under.hold(false) != nil || err != nil {
			return
		}
	}
}
