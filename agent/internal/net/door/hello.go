package door

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"dekuper.io/agent/internal/protocol"
)

// hello is the first line of a door that dials another, once that has sent a nonce. The answer is `+`, or a sentence after `-`.
type hello struct {
	// Proof shows that the caller knows the token of its link. Without it, only a measurement is possible.
	Proof []byte `json:",omitempty"`

	// One of these: a pipe between two workers, the control connection, or a measurement.
	From, To int
	Control  bool `json:",omitempty"`
	Measure  bool `json:",omitempty"`

	// Protocol is the caller's protocol number. A door refuses any other than its own.
	Protocol int
}

const (
	nonceSize     = 16
	longest       = 4096 // Bytes of a `hello`.
	answerSoon    = 10 * time.Second
	mostStrangers = 512
)

func prove(token string, nonce []byte) []byte {
	code := hmac.New(sha256.New, []byte(token))
	code.Write(nonce)
	return code.Sum(nil)
}

func greet(far *net.TCPConn, first hello, token string) error {
	far.SetDeadline(time.Now().Add(answerSoon))
	nonce := make([]byte, nonceSize)
	if _, err := io.ReadFull(far, nonce); err != nil {
		return fmt.Errorf("no door answers there: %w", err)
	}
	first.Proof = prove(token, nonce)
	first.Protocol = protocol.Number
	if err := json.NewEncoder(far).Encode(first); err != nil {
		return err
	}
	answer := make([]byte, 1)
	if _, err := io.ReadFull(far, answer); err != nil {
		return fmt.Errorf("the door hung up: %w", err)
	}
	if answer[0] != '+' {
		why, _ := io.ReadAll(io.LimitReader(far, 1024))
		return errors.New("the door refuses: " + string(why))
	}
	return far.SetDeadline(time.Time{})
}

// stranger is a connection whose door has not said anything yet.
type stranger struct {
	*net.TCPConn
	hasSpoken atomic.Bool
}

// accept never waits for strangers: a new one takes the place of the oldest. Doors speak at once.
func (d *door) accept(ctx context.Context, listener net.Listener) {
	for strangers := make(chan *stranger, mostStrangers); ; {
		conn, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // There are too many open files.
			sleep(ctx, 10*time.Millisecond)
			continue
		}
		if len(strangers) == mostStrangers {
			if oldest := <-strangers; !oldest.hasSpoken.Load() {
				oldest.Close()
			}
		}
		far := &stranger{TCPConn: conn.(*net.TCPConn)}
		strangers <- far
		go func() {
			defer far.Close()
			endure(far.TCPConn)
			first, nonce, err := hearHello(far.TCPConn)
			far.hasSpoken.Store(true)
			if err != nil {
				return
			}
			defer context.AfterFunc(ctx, func() { far.Close() })()
			if err := d.answer(far.TCPConn, first, nonce); err != nil {
				fmt.Fprintf(far, "-%s", err)
			}
		}()
	}
}

func hearHello(far *net.TCPConn) (first hello, nonce []byte, err error) {
	far.SetDeadline(time.Now().Add(answerSoon))
	nonce = make([]byte, nonceSize)
	rand.Read(nonce)
	if _, err := far.Write(nonce); err != nil {
		return first, nil, err
	}
	line, err := bufio.NewReaderSize(far, longest).ReadSlice('\n') // Nothing follows before the answer.
	if err == nil {
		err = json.Unmarshal(line, &first)
	}
	far.SetDeadline(time.Time{})
	return first, nonce, err
}

// answer serves a connection from another door until its end. An error is for the caller.
func (d *door) answer(far *net.TCPConn, first hello, nonce []byte) error {
	if first.Protocol > protocol.Number {
		return fmt.Errorf("its provider must upgrade: it speaks protocol %d, and the caller %d", protocol.Number, first.Protocol)
	}
	if first.Protocol < protocol.Number {
		return fmt.Errorf("the caller's provider must upgrade to protocol %d", protocol.Number)
	}
	if first.Measure {
		return d.gauge.answer(far)
	}
	link := d.find(first.Proof, nonce)
	if link == nil {
		return errors.New("no such lease")
	}
	if first.Control {
		defer context.AfterFunc(link.ctx, func() { far.Close() })()
		if _, err := far.Write([]byte{'+'}); err == nil {
			link.ask(far)
		}
		return nil
	}
	between := pair{first.From, first.To}
	if !slices.Contains(link.far.Ranks, between.from) && !slices.Contains(link.far.Ranks, between.to) {
		return fmt.Errorf("the caller runs neither worker %d nor worker %d", between.from, between.to)
	}
	defer link.change(func() { link.pipes.Add(-1) })
	if link.pipes.Add(1) > mostPipes {
		return fmt.Errorf("the lease has %d connections already", mostPipes)
	}
	near, err := link.lease.dialPod(link.ctx, between)
	if err != nil {
		return err
	}
	link.made(between)
	if _, err := far.Write([]byte{'+'}); err != nil {
		near.Close()
		return nil
	}
	link.join(near, far)
	return nil
}

// find returns the link whose token a caller knows, or nil.
func (d *door) find(proof, nonce []byte) *link {
	d.lock.Lock()
	defer d.lock.Unlock()
	for _, lease := range d.leases {
		if link := lease.linkOf(proof, nonce); link != nil {
			return link
		}
	}
	return nil
}
