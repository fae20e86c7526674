package store

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"sync/atomic"
	"time"
)

// reportEvery is the interval between two reports of a transfer to the daemon.
const reportEvery = 50 * time.Millisecond

// program is the store with its connections.
type program struct {
	*Store
	daemon    *calls
	uploads   uploads
	nodes     nodes
	outside   outside
	pushPause time.Duration // Before a file is sent to a bucket again.
	relay     relay
	clients   connections
	in, out   atomic.Int64 // Bytes from and to consumers and other nodes that the daemon has not heard of.
	relayed   atomic.Int64 // The same for ssh, both ways.
	counting  atomic.Bool
}

// Main is `internet store FOLDER MIN_FREE_BYTES`. It ends when its stdin closes.
func Main(words []string) error {
	if len(words) != 2 {
		return errors.New("usage: internet store FOLDER MIN_FREE_BYTES")
	}
	minFree, err := strconv.ParseInt(words[1], 10, 64)
	if err != nil {
		return err
	}
	store, err := Open(words[0], minFree)
	if err != nil {
		return err
	}
	return store.Serve(os.Stdin, os.Stdout)
}

type pinRequest struct {
	Pin           string
	Names         []Name
	From          []string // Prefixes of pins.
	Offset, Limit int
	IsAlone       bool
}

type chunkRequest struct {
	Pin, File string
	Name      Name
	Scope
}

// Serve answers the daemon's calls until `in` ends.
func (s *Store) Serve(in io.Reader, out io.Writer) error {
	p := &program{Store: s, daemon: newCalls(out)}
	p.outside.isPublic, p.outside.proxyOf, p.pushPause = isPublic, http.ProxyFromEnvironment, time.Second
	p.outside.authorities = func(ctx context.Context) (texts []string, err error) {
		err = p.daemon.ask(ctx, "authorities", nil, &texts)
		return texts, err
	}
	return p.daemon.serve(in, map[string]work{
		"adopt": taking(func(_ context.Context, r chunkRequest) (any, error) { return nil, s.Adopt(r.Pin, r.Name, r.File) }),
		"find": taking(func(_ context.Context, r chunkRequest) (any, error) {
			file, _, err := s.Read(r.Name, r.Scope)
			if err != nil {
				return nil, err
			}
			return file.Name(), file.Close()
		}),
		"lacks": taking(func(_ context.Context, r pinRequest) (any, error) { return s.Lacks(r.Names), nil }),
		"add":   taking(func(_ context.Context, r pinRequest) (any, error) { return s.Add(r.Pin, r.Names, r.From...) }),
		"remove": taking(func(_ context.Context, r pinRequest) (any, error) {
			unwanted := setOf(r.Names)
			return nil, s.Keep(r.Pin, func(name Name) bool { return !unwanted[name] })
		}),
		"drop":    taking(func(_ context.Context, pins []string) (any, error) { return nil, s.Drop(pins...) }),
		"pins":    taking(func(_ context.Context, scope Scope) (any, error) { return s.Pins(scope), nil }),
		"page":    taking(func(_ context.Context, r pinRequest) (any, error) { return s.Page(r.Pin, r.Offset, r.Limit), nil }),
		"bytes":   taking(func(_ context.Context, r pinRequest) (any, error) { return s.Bytes(r.From, r.IsAlone), nil }),
		"sync":    taking(func(_ context.Context, scope Scope) (any, error) { return nil, s.Sync(scope) }),
		"salted":  taking(s.addSalted),
		"listen":  taking(p.listen),
		"receive": taking(p.receive),
		"send":    taking(p.send),
		"copy":    taking(p.copy),
		"push":    taking(p.push),
		"pull":    taking(p.pull),
		"route":   taking(p.relay.issue),
	})
}

func setOf(names []Name) map[Name]bool {
	set := make(map[Name]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// count adds to the bytes that have come or gone, and tells the daemon soon.
func (p *program) count(counter *atomic.Int64, bytes int64) {
	counter.Add(bytes)
	if p.counting.CompareAndSwap(false, true) {
		time.AfterFunc(reportEvery, func() {
			p.counting.Store(false)
			p.daemon.tell("counted", map[string]int64{"received": p.in.Swap(0), "sent": p.out.Swap(0), "relayed": p.relayed.Swap(0)})
		})
	}
}
