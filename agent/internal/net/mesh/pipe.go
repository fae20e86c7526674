package mesh

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"
	"time"
)

// pipe is a connection to another worker's agent. Its caller names a port (2 bytes). The answer is the number of the error that
// dialling it gave (1 byte). After a 0, both ends have the task's bytes; otherwise the caller may name another port.
type pipe interface {
	net.Conn
	CloseWrite() error
}

// A far worker's agent answers after a round trip. The way may have been broken without notice, as by a router that was restarted.
const answersWithin = 20 * time.Second

// mostConnections is the number of connections with other providers for which the helper's memory is enough: each takes about 85 KB.
const mostConnections = 1500

// open returns a pipe whose other end is connected to a worker's port. As TCP does, it waits while that port's queue is full.
func (m *Mesh) open(ctx context.Context, to target) (pipe, error) {
	for {
		way, err := m.openOnce(ctx, to)
		if !errors.Is(err, errReplaced) && !errors.Is(err, syscall.ETIMEDOUT) || ctx.Err() != nil {
			return way, err
		}
	}
}

func (m *Mesh) openOnce(ctx context.Context, to target) (pipe, error) {
	m.lock.Lock()
	far, near, token := m.far[to.rank], m.members.Near[to.rank], m.members.Token
	rank := m.members.Rank
	m.lock.Unlock()
	if far != nil {
		if m.connections.Load() >= mostConnections {
			return nil, syscall.ENOBUFS
		}
		return far.open(ctx, to.port)
	}
	if near == "" {
		return nil, syscall.EHOSTUNREACH
	}
	conn, err := (&net.Dialer{Control: Unpace}).DialContext(ctx, "tcp", net.JoinHostPort(near, m.Port))
	if err != nil {
		return nil, err
	}
	way := conn.(*net.TCPConn)
	defer context.AfterFunc(ctx, func() { way.Close() })()
	if err = Upgrade(way, fmt.Sprintf("/pipe?from=%d", rank), token); err == nil {
		err = name(way, to.port)
	}
	if err != nil {
		way.Close()
		return nil, err
	}
	return way, nil
}

// name asks the other end for a port.
func name(way io.ReadWriter, port uint16) error {
	if _, err := way.Write(binary.BigEndian.AppendUint16(nil, port)); err != nil {
		return err
	}
	answer := make([]byte, 1)
	if _, err := io.ReadFull(way, answer); err != nil {
		return err
	}
	if answer[0] != 0 {
		return syscall.Errno(answer[0])
	}
	return nil
}

// answer dials ports of this worker until one answers, and then joins it to the pipe. The worker sees the caller's own address.
func (m *Mesh) answer(way pipe, from int) {
	defer way.Close()
	wanted := make([]byte, 2)
	for {
		if _, err := io.ReadFull(way, wanted); err != nil {
			return
		}
		conn, err := m.dial(from, binary.BigEndian.Uint16(wanted))
		if err != nil {
			if _, err := way.Write([]byte{byte(numberOf(err))}); err != nil {
				return
			}
			continue
		}
		if _, err := way.Write([]byte{0}); err != nil {
			abort(conn)
			return
		}
		m.join(conn, way, from)
		return
	}
}

// bindWithoutPort is IP_BIND_ADDRESS_NO_PORT, which package syscall lacks. With it, connections to different ports can share one.
const bindWithoutPort = 24

func (m *Mesh) dial(from int, port uint16) (*net.TCPConn, error) {
	if m.connections.Load() >= mostConnections {
		return nil, syscall.ENOBUFS
	}
	dialer := net.Dialer{
		Timeout:   answersWithin / 4,
		LocalAddr: &net.TCPAddr{IP: Address(from).AsSlice()},
		Control: func(_, _ string, socket syscall.RawConn) error {
			Unpace("", "", socket)
			return socket.Control(func(number uintptr) {
				syscall.SetsockoptInt(int(number), syscall.IPPROTO_IP, bindWithoutPort, 1)
			})
		},
	}
	conn, err := dialer.Dial("tcp4", netip.AddrPortFrom(Address(m.Members().Rank), port).String())
	if err != nil {
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}
