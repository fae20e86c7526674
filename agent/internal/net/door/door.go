// Package door connects the pods of a provider with those of other providers: it dials both sides and lets the kernel move the bytes
// between them. The agents' TLS passes through, so the door can neither read nor change anything.
//
// Each connection of the task has a connection of its own between the doors. It is enough that one of the two can dial the other.
package door

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"dekuper.io/agent/internal/net/mesh"
	"dekuper.io/agent/internal/protocol"
)

// order is a line that the daemon writes. README.md describes the fields.
type order struct {
	Lease   string
	Pods    map[int]Pod
	Far     []Far
	Measure []string
	ID      int
	Rules   dialRules
}

// Pod is a worker of this provider.
type Pod struct {
	Address string // IP address and port of its agent.
	Token   string // Of `PUT /mesh`.
}

// Far is another provider of the run.
type Far struct {
	Site  int
	Door  []string // Addresses. Empty if only the other side can dial.
	Token string   // That the other door asks for.
	Own   string   // The token that this door asks of the other.
	Ranks []int    // Its workers.

	IsLocal bool // It is another lease of this door, which dials itself in place of `Door`.
}

type door struct {
	dialer
	lock   sync.Mutex
	leases map[string]*lease
	gauge  gauge
	tell   func(line any)
}

// Main runs a door: `[--private] --listen :4004`. Orders come on stdin, reports go to stdout.
func Main(words []string) error {
	flags := flag.NewFlagSet("door", flag.ContinueOnError)
	listen := flags.String("listen", ":4004", "address where the doors of other providers connect")
	isPrivate := flags.Bool("private", false, "also connect to doors at private addresses")
	if err := flags.Parse(words); err != nil {
		return err
	}
	return Run(*listen, *isPrivate, os.Stdin, os.Stdout)
}

// Run follows the daemon's orders until their end. Then it closes everything.
func Run(listen string, isPrivate bool, orders io.Reader, reports io.Writer) error {
	listener, err := mesh.Listen("tcp", listen)
	if err != nil {
		return err
	}
	defer listener.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var writing sync.Mutex
	d := &door{dialer: dialer{isPrivate, new(atomic.Pointer[dialRules])}, leases: map[string]*lease{}, gauge: gauge{turn: make(chan struct{}, 1)}, tell: func(line any) {
		writing.Lock()
		defer writing.Unlock()
		json.NewEncoder(reports).Encode(line)
	}}
	d.tell(map[string]any{"port": listener.Addr().(*net.TCPAddr).Port, "protocol": protocol.Number})
	go d.accept(ctx, listener)
	go d.report(ctx)
	for lines := json.NewDecoder(orders); ; {
		var next order
		if err := lines.Decode(&next); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("cannot read the daemon's orders: %w", err)
		}
		d.rules.Store(&next.Rules)
		if next.Measure != nil {
			go func() { d.tell(d.measure(ctx, next.Measure, next.ID)) }()
			continue
		}
		d.obey(ctx, withLocalDoors(next, listener))
	}
}

func (d *door) obey(ctx context.Context, next order) {
	d.lock.Lock()
	defer d.lock.Unlock()
	if d.leases[next.Lease] == nil {
		d.leases[next.Lease] = newLease(ctx, d.dialer)
	}
	lease := d.leases[next.Lease]
	if len(next.Pods) == 0 {
		lease.close()
		delete(d.leases, next.Lease)
		return
	}
	lease.set(next.Pods, next.Far)
}

// report tells the state of each lease's links after a change, at most once a second.
func (d *door) report(ctx context.Context) {
	told := map[string][]byte{}
	for tick := time.Tick(time.Second); ; {
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
		d.lock.Lock()
		now := map[string][]byte{}
		for name, lease := range d.leases {
			now[name], _ = json.Marshal(lease.state())
		}
		d.lock.Unlock()
		for name, links := range now {
			if !bytes.Equal(links, told[name]) {
				d.tell(map[string]any{"lease": name, "links": json.RawMessage(links)})
			}
		}
		told = now
	}
}
