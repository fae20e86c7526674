// Package exchange passes encrypted chunks between the workers of a lease, so that the node's store need
// not send the same data to each of them. The daemon decides who fetches what from whom, and sends whatever
// a peer fails to deliver. Every chunk is checked against its name, so a peer can only cost time.
package exchange

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"dekuper.io/agent/internal/sealed"
)

// Limits bound the time that a lost or slow peer can cost.
type Limits struct {
	// Turn is how long a fetch starts new chunks. The daemon may then choose a faster source for the rest.
	Turn time.Duration
	// Silence is the longest wait for a peer's next bytes, and Chunk that for a whole chunk.
	Silence, Chunk time.Duration
}

// DefaultLimits allow for a peer whose disk or link is busy with other transfers.
var DefaultLimits = Limits{Turn: 10 * time.Second, Silence: 30 * time.Second, Chunk: 2 * time.Minute}

var transport = &http.Transport{
	DialContext:            (&net.Dialer{Timeout: 5 * time.Second}).DialContext,
	MaxIdleConnsPerHost:    32,
	IdleConnTimeout:        5 * time.Second,
	MaxResponseHeaderBytes: 4 << 10,
	DisableCompression:     true,
}

// Peer is another agent's HOST:PORT, and the token for reading its chunks.
type Peer struct{ Address, Token string }

// Result lists the chunks that a fetch has not delivered.
type Result struct {
	// Failed has those that the peer lacks, or that could not be transferred or written.
	Failed []string `json:"failed"`
	// Untried has those that were not requested, because the turn was over or a transfer broke.
	Untried []string `json:"untried"`
	// Problem is the cause of a broken transfer.
	Problem string `json:"problem,omitempty"`
}

// Send answers a peer's request for a chunk.
func Send(w http.ResponseWriter, store *sealed.Store, name string) {
	err := store.WithChunk(name, func(chunk []byte) error {
		// A peer that stops reading must not hold the buffer for ever.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(DefaultLimits.Chunk))
		w.Header().Set("Content-Length", strconv.Itoa(len(chunk)))
		_, err := w.Write(chunk)
		return err
	})
	if errors.Is(err, sealed.ErrNotShared) {
		w.WriteHeader(http.StatusNotFound)
	}
}

// Fetch puts chunks from a peer into the store. It tries at least one.
func Fetch(ctx context.Context, store *sealed.Store, from Peer, names []string, limits Limits) Result {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	turnEnds := time.Now().Add(limits.Turn)
	failures := make([]error, len(names))
	var taken atomic.Int64
	var streams sync.WaitGroup
	// The daemon runs two fetches at a time, which together use all cores.
	for range max(1, runtime.GOMAXPROCS(0)/2) {
		streams.Go(func() {
			for hasTime := true; hasTime; hasTime = ctx.Err() == nil && time.Now().Before(turnEnds) {
				next := int(taken.Add(1)) - 1
				if next >= len(names) {
					return
				}
				failures[next] = fetchChunk(ctx, store, from, names[next], limits)
				if err := failures[next]; err != nil && !errors.Is(err, sealed.ErrNotShared) {
					cancel(err)
				}
			}
		})
	}
	streams.Wait()
	result := Result{Failed: []string{}, Untried: append([]string{}, names[min(len(names), int(taken.Load())):]...)}
	for i, err := range failures {
		if err != nil {
			result.Failed = append(result.Failed, names[i])
		}
	}
	if cause := context.Cause(ctx); cause != nil {
		result.Problem = cause.Error()
	}
	return result
}

func fetchChunk(ctx context.Context, store *sealed.Store, from Peer, name string, limits Limits) error {
	ctx, cancel := context.WithTimeout(ctx, limits.Chunk)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+from.Address+"/shared/"+name, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+from.Token)
	silence := time.AfterFunc(limits.Silence, cancel)
	response, err := transport.RoundTrip(request)
	silence.Stop()
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return store.Put(name, timedReader{response.Body, silence, limits.Silence})
	case http.StatusNotFound:
		return sealed.ErrNotShared
	}
	return fmt.Errorf("the peer answered %d", response.StatusCode)
}

// timedReader runs a timer only during reads, so that a peer is not blamed for this worker's own disk.
type timedReader struct {
	io.Reader
	timer *time.Timer
	limit time.Duration
}

func (r timedReader) Read(buffer []byte) (int, error) {
	r.timer.Reset(r.limit)
	defer r.timer.Stop()
	return r.Reader.Read(buffer)
}
