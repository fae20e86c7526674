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
const progressReportInterval = 50 * time.Millisecond

// program is the store with its connections.
type service struct {
	*Store
	daemon    *rpcConn
	grants   grantCache
	peers     peerTransports
	egress   egressClient
	pushRetryDelay time.Duration // Before a file is sent to a bucket again.
	relay     sshRelay
	clients   connectionLimiter
	receivedBytes, sentBytes   atomic.Int64 // Bytes from and to consumers and other nodes that the daemon has not heard of.
	relayedBytes   atomic.Int64 // The same for ssh, both ways.
	isReportScheduled  atomic.Bool
}

// Main is `internet store FOLDER MIN_FREE_BYTES`. It ends when its stdin closes.
func Main(args []string) error {
	if len(args) != 2 {
		return errors.New("usage: internet store FOLDER MIN_FREE_BYTES")
	}
	minFree, err := strconv.ParseInt(args[1], 10, 64)
	if err != nil {
		return err
	}
	store, err := Open(args[0], minFree)
	if err != nil {
		return err
	}
	return store.Serve(os.Stdin, os.Stdout)
}

type pinRequest struct {
	Pin           string
	Names         []ChunkID
	From          []string // Prefixes of pins.
	Offset, Limit int
	IsAlone       bool
}

type chunkRequest struct {
	Pin, File string
	Name      ChunkID
	PinFilter
}

// Serve answers the daemon's calls until `in` ends.
func (s *Store) Serve(in io.Reader, out io.Writer) error {
	svc := &service{Store: s, daemon: newRPCConn(out)}
	svc.egress.isPublic, svc.egress.proxyFor, svc.pushRetryDelay = isPublic, http.ProxyFromEnvironment, time.Second
	svc.egress.loadRootCAs = func(ctx context.Context) (texts []string, err error) {
		err = svc.daemon.call(ctx, "authorities", nil, &texts)
		return texts, err
	}
	return svc.daemon.serve(in, map[string]rpcHandler{
		"adopt": typedHandler(func(_ context.Context, r chunkRequest) (any, error) { return nil, s.PutFile(r.Pin, r.Name, r.File) }),
		"find": typedHandler(func(_ context.Context, r chunkRequest) (any, error) {
			file, _, err := s.OpenPinned(r.Name, r.PinFilter)
			if err != nil {
				return nil, err
			}
			return file.Name(), file.Close()
		}),
		"lacks": typedHandler(func(_ context.Context, r pinRequest) (any, error) { return s.MissingChunks(r.Names), nil }),
		"add":   typedHandler(func(_ context.Context, r pinRequest) (any, error) { return s.AddToPin(r.Pin, r.Names, r.From...) }),
		"remove": typedHandler(func(_ context.Context, r pinRequest) (any, error) {
			unwanted := setOf(r.Names)
			return nil, s.PrunePin(r.Pin, func(name ChunkID) bool { return !unwanted[name] })
		}),
		"drop":    typedHandler(func(_ context.Context, pins []string) (any, error) { return nil, s.DropPins(pins...) }),
		"pins":    typedHandler(func(_ context.Context, filter PinFilter) (any, error) { return s.Pins(filter), nil }),
		"page":    typedHandler(func(_ context.Context, r pinRequest) (any, error) { return s.ChunkPage(r.Pin, r.Offset, r.Limit), nil }),
		"bytes":   typedHandler(func(_ context.Context, r pinRequest) (any, error) { return s.PinnedBytes(r.From, r.IsAlone), nil }),
		"sync":    typedHandler(func(_ context.Context, filter PinFilter) (any, error) { return nil, s.Sync(filter) }),
		"salted":  typedHandler(s.pinBySalt),
		"listen":  typedHandler(svc.listen),
		"receive": typedHandler(svc.receiveSnapshot),
		"send":    typedHandler(svc.sendToPod),
		"copy":    typedHandler(svc.copyFromPeer),
		"push":    typedHandler(svc.pushToBucket),
		"pull":    typedHandler(svc.pullFromBucket),
		"route":   typedHandler(svc.relay.issueTicket),
	})
}

func setOf(names []ChunkID) map[ChunkID]bool {
	set := make(map[ChunkID]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// count adds to the bytes that have come or gone, and tells the daemon soon.
func (s *service) countTraffic(counter *atomic.Int64, bytes int64) {
	counter.Add(bytes)
	if s.isReportScheduled.CompareAndSwap(false, true) {
		time.AfterFunc(progressReportInterval, func() {
			s.isReportScheduled.Store(false)
			s.daemon.notify("counted", map[string]int64{"received": s.receivedBytes.Swap(0), "sent": s.sentBytes.Swap(0), "relayed": s.relayedBytes.Swap(0)})
		})
	}
}
