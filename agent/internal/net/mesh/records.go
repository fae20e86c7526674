package mesh

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"

	"dekuper.io/agent/internal/net/rawio"
)

// A system call for each TLS record costs more than its encryption, so busy connections move many records at a time.
const (
	recordSize = 16 << 10 // Bytes.
	batchSize  = 16 * recordSize
)

// batch has room for the bytes of many records, before and after encryption.
type batch struct {
	plain  [batchSize]byte
	sealed [batchSize + recordSize]byte
}

var (
	batches = sync.Pool{New: func() any { return new(batch) }}
	lent    = make(chan struct{}, 16) // Bounds the memory. Further connections move one record at a time.
)

// withBatch calls use with a batch. It returns false if none is free.
func withBatch(use func(*batch)) bool {
	select {
	case lent <- struct{}{}:
		room := batches.Get().(*batch)
		use(room)
		batches.Put(room)
		<-lent
		return true
	default:
		return false
	}
}

// seal copies from the task to another provider. It returns nil after a regular end.
func seal(to *tls.Conn, from rawio.Conn) error {
	below := to.NetConn().(*carrier)
	return copyRecords(to, from, func(room *batch) error {
		length, err := from.ReadNow(room.plain[recordSize:])
		return errors.Join(err, below.together(room.sealed[:0], func() error {
			_, err := to.Write(room.plain[:recordSize+length])
			return err
		}))
	})
}

// unseal copies from another provider to the task. It returns nil after a regular end.
func unseal(to rawio.Conn, from *tls.Conn) error {
	below := from.NetConn().(*carrier)
	return copyRecords(to, from, func(room *batch) error {
		length, broken := below.ReadNow(room.sealed[:batchSize-3*recordSize]) // TLS holds some more.
		below.arrived = room.sealed[:length]
		defer func() { below.arrived = nil }()
		for filled := recordSize; ; filled = 0 {
			length, end := io.ReadFull(from, room.plain[filled:]) // TLS repeats a lasting error at the next read.
			if _, err := to.Write(room.plain[:filled+length]); err != nil || end != nil {
				return errors.Join(err, broken)
			}
		}
	})
}

// copyRecords waits for one record at a time. More usually follow a full one: then it calls more with a batch that begins with it.
func copyRecords(to io.Writer, from io.Reader, more func(*batch) error) error {
	for record := make([]byte, recordSize); ; {
		length, end := from.Read(record)
		var err error
		isSent := length == recordSize && withBatch(func(room *batch) {
			copy(room.plain[:], record)
			err = more(room)
		})
		if !isSent && length > 0 {
			_, err = to.Write(record[:length])
		}
		if err != nil || end == io.EOF {
			return err
		}
		if end != nil {
			return end
		}
	}
}

// carrier is the TCP connection below TLS.
type carrier struct {
	rawio.Conn
	arrived []byte // Unless it is nil, Read takes these bytes, and then fails with a temporary error. Only the reader sets it.
	writing sync.Mutex
	held    []byte // Collects what is written, unless it is nil.
}

func carry(conn *net.TCPConn) *carrier { return &carrier{Conn: rawio.Conn{TCPConn: conn}} }

// Read makes an end of TCP an error. TLS announces each regular end, but Go accepts one without.
func (c *carrier) Read(into []byte) (int, error) {
	if length := copy(into, c.arrived); length > 0 {
		c.arrived = c.arrived[length:]
		return length, nil
	} else if c.arrived != nil {
		return 0, syscall.EAGAIN
	}
	length, err := c.Conn.Read(into)
	if err == io.EOF {
		err = syscall.ECONNRESET
	}
	return length, err
}

func (c *carrier) Write(bytes []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.held == nil {
		return c.Conn.Write(bytes)
	}
	c.held = append(c.held, bytes...)
	return len(bytes), nil
}

// together collects in room all that write causes, and sends it in one piece.
func (c *carrier) together(room []byte, write func() error) error {
	c.writing.Lock()
	c.held = room
	c.writing.Unlock()
	failed := write()
	c.writing.Lock()
	defer c.writing.Unlock()
	_, err := c.Conn.Write(c.held)
	c.held = nil
	return errors.Join(failed, err)
}
