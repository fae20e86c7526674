package door

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"time"
)

const (
	measureFor = 2 * time.Second
	// TCP needs a moment to find a link's rate.
	warmUp   = 500 * time.Millisecond
	mostData = 4 << 30 // Bytes of one direction.

	// Others may keep the door busy with measurements for a minute at once, and for 5 % of the time in the long run.
	credit      = time.Minute
	creditShare = 20
	patience    = 20 * time.Second
	mostWaiting = 16 // Callers that wait for their turn. Anyone can call, and each takes an open file.
	turnWithin  = answerSoon / 2
)

// gauge lets others measure the way to this door, one after the other.
type gauge struct {
	waiting atomic.Int32
	turn    chan struct{} // Has room for one.
	spent   time.Duration
	paid    time.Time // Until when `spent` was reduced.
}

var errBusy = errors.New("too many measurements, try again later")

type measured struct {
	ID int `json:"id"`
	// BytesPerSecond is that of the slower direction. 0: the other door answers, but is too busy to be measured.
	BytesPerSecond int64 `json:"bytesPerSecond"`
	// Upload is that of the direction from here.
	Upload    int64   `json:"uploadBytesPerSecond,omitempty"`
	RoundTrip float64 `json:"roundTripMs"`
	Error     string  `json:"error,omitempty"`
}

// measure measures the way to the first address that answers.
func (d dialer) measure(ctx context.Context, addresses []string, id int) measured {
	var problems error
	for _, address := range addresses {
		delay, up, down, err := d.measureOne(ctx, address)
		// Strangers can keep a door busy. That must not keep runs from it.
		if err == nil || strings.HasSuffix(err.Error(), errBusy.Error()) {
			return measured{ID: id, BytesPerSecond: min(up, down), Upload: up, RoundTrip: float64(delay.Microseconds()) / 1000}
		}
		problems = errors.Join(problems, fmt.Errorf("%s: %w", address, err))
	}
	if problems == nil {
		problems = errors.New("it has no address")
	}
	return measured{ID: id, Error: problems.Error()}
}

func (d dialer) measureOne(ctx context.Context, address string) (delay time.Duration, up, down int64, err error) {
	// The whole measurement is one turn at the other door, on one connection.
	conn, err := d.dial(ctx, address, hello{Measure: true}, "")
	if err != nil {
		return 0, 0, 0, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	conn.SetDeadline(time.Now().Add(patience))
	delay = patience
	for range 5 {
		begun := time.Now()
		if _, err := conn.Write([]byte{0}); err != nil {
			return 0, 0, 0, err
		}
		if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
			return 0, 0, 0, err
		}
		delay = min(delay, time.Since(begun))
	}
	flood(conn)
	if err := binary.Read(conn, binary.BigEndian, &up); err != nil {
		return 0, 0, 0, err
	}
	down, err = drain(conn)
	return delay, up, down, err
}

// answer is the other side of `measureOne`.
func (g *gauge) answer(far *net.TCPConn) error {
	defer g.waiting.Add(-1)
	if g.waiting.Add(1) > mostWaiting {
		return errBusy
	}
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-time.After(turnWithin):
		return errBusy
	}
	begun := time.Now()
	g.spent = max(0, g.spent-begun.Sub(g.paid)/creditShare)
	g.paid = begun
	if g.spent > credit {
		return errBusy
	}
	defer func() { g.spent += time.Since(begun) }()
	far.SetDeadline(begun.Add(patience))
	if _, err := far.Write([]byte{'+'}); err != nil {
		return nil
	}
	for range 5 {
		if _, err := io.ReadFull(far, make([]byte, 1)); err != nil {
			return nil
		}
		far.Write([]byte{0})
	}
	rate, err := drain(far)
	if err != nil {
		return nil
	}
	if binary.Write(far, binary.BigEndian, rate) == nil {
		flood(far)
	}
	return nil
}

// Data comes in blocks. The first byte of a block is 1 if it is the last.
const blockSize = 16 << 10

// flood sends as much as it can for a while.
func flood(to io.Writer) {
	block := make([]byte, blockSize)
	for begun, sent := time.Now(), 0; block[0] == 0; sent += blockSize {
		if time.Since(begun) > measureFor || sent > mostData {
			block[0] = 1
		}
		if _, err := to.Write(block); err != nil {
			return
		}
	}
}

// drain returns the rate in bytes per second at which blocks arrive after the first moment.
func drain(from io.Reader) (rate int64, err error) {
	block := make([]byte, blockSize)
	begun, since, bytes := time.Now(), time.Duration(0), 0
	for block[0] == 0 {
		if _, err := io.ReadFull(from, block); err != nil {
			return 0, err
		}
		bytes += blockSize
		if now := time.Since(begun); since == 0 && now > warmUp && block[0] == 0 {
			since, bytes = now, 0
		}
	}
	return int64(float64(bytes) / (time.Since(begun) - since).Seconds()), nil
}
