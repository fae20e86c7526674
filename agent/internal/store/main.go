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

// progressReportInterval is the minimum time between two progress reports to the daemon.
const progressReportInterval = 50 * time.Millisecond

// service is the running chunk store: a Store, and its connections to the daemon, consumers, peers and
// buckets.
type service struct {
	*Store
	daemon *rpcConn
	grants grantCache
	peers  peerTransports
	egress egressClient
	// pushRetryDelay is the base delay before an upload to a bucket is retried.
	pushRetryDelay time.Duration
	relay          sshRelay
	clients        connectionLimiter
	// receivedBytes and sentBytes count the traffic with consumers and other nodes since the last report to
	// the daemon.
	receivedBytes, sentBytes atomic.Int64
	// relayedBytes counts the SSH traffic in both directions since the last report to the daemon.
	relayedBytes      atomic.Int64
	isReportScheduled atomic.Bool
}

// Main runs the command `internet store FOLDER MIN_FREE_BYTES` until stdin is closed.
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

// pinRequest holds the arguments of the daemon's calls that read or change pins. Each call uses only some of
// the fields.
type pinRequest struct {
	Pin   string
	Names []ChunkID
	// From selects pins by the prefixes of their names.
	From          []string
	Offset, Limit int
	// IsAlone excludes chunks that are shared with unselected pins from the byte count.
	IsAlone bool
}

type chunkRequest struct {
	Pin, File string
	Name      ChunkID
	PinFilter
}

// Serve answers the daemon's calls until `in` ends.
func (s *Store) Serve(in io.Reader, out io.Writer) error {
	svc := &service{Store: s, daemon: newRPCConn(out)}
	svc.egress.isPublic = isPublic
	svc.egress.proxyFor = http.ProxyFromEnvironment
	svc.pushRetryDelay = time.Second
	svc.egress.loadRootCAs = func(ctx context.Context) (texts []string, err error) {
		err = svc.daemon.call(ctx, "authorities", nil, &texts)
		return texts, err
	}
	return svc.daemon.serve(in, map[string]rpcHandler{
		"adopt": typedHandler(func(_ context.Context, r chunkRequest) (any, error) {
			return nil, s.PutFile(r.Pin, r.Name, r.File)
		}),
		"find": typedHandler(func(_ context.Context, r chunkRequest) (any, error) {
			file, _, err := s.OpenPinned(r.Name, r.PinFilter)
			if err != nil {
				return nil, err
			}
			return file.Name(), file.Close()
		}),
		"lacks": typedHandler(func(_ context.Context, r pinRequest) (any, error) {
			return s.MissingChunks(r.Names), nil
		}),
		"add": typedHandler(func(_ context.Context, r pinRequest) (any, error) {
			return s.AddToPin(r.Pin, r.Names, r.From...)
		}),
		"remove": typedHandler(func(_ context.Context, r pinRequest) (any, error) {
			unwanted := setOf(r.Names)
			return nil, s.PrunePin(r.Pin, func(name ChunkID) bool { return !unwanted[name] })
		}),
		"drop": typedHandler(func(_ context.Context, pins []string) (any, error) {
			return nil, s.DropPins(pins...)
		}),
		"pins": typedHandler(func(_ context.Context, filter PinFilter) (any, error) { return s.Pins(filter), nil }),
		"page": typedHandler(func(_ context.Context, r pinRequest) (any, error) {
			return s.ChunkPage(r.Pin, r.Offset, r.Limit), nil
		}),
		"bytes": typedHandler(func(_ context.Context, r pinRequest) (any, error) {
			return s.PinnedBytes(r.From, r.IsAlone), nil
		}),
		"sync":    typedHandler(func(_ context.Context, filter PinFilter) (any, error) { return nil, s.Sync(filter) }),
		"sizes":   typedHandler(s.chunkSizes),
		"salted":  typedHandler(s.pinBySalt),
		"listen":  typedHandler(svc.listen),
		"receive": typedHandler(svc.receiveSnapshot),
		"send":    typedHandler(svc.sendToPod),
		"copy":    typedHandler(svc.copyFromPeer),
		"push":    typedHandler(svc.pushToBucket),
		"pull":    typedHandler(svc.pullFromBucket),
		"route":   typedHandler(svc.relay.issueTicket),

		"listing":  typedHandler(svc.readListing),
		"download": typedHandler(svc.downloadInput),
	})
}

func setOf(names []ChunkID) map[ChunkID]bool {
	set := make(map[ChunkID]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// countTraffic adds bytes to a traffic counter, and schedules a report to the daemon unless one is pending.
func (s *service) countTraffic(counter *atomic.Int64, bytes int64) {
	counter.Add(bytes)
	if s.isReportScheduled.CompareAndSwap(false, true) {
		time.AfterFunc(progressReportInterval, func() {
			s.isReportScheduled.Store(false)
			s.daemon.notify(
				"counted",
				map[string]int64{
					"received": s.receivedBytes.Swap(0),
					"sent":     s.sentBytes.Swap(0),
					"relayed":  s.relayedBytes.Swap(0),
				},
			)
		})
	}
}
