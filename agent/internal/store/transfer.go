package store

import (
	"context"
	"sync"
	"time"
)

// transfer copies chunks concurrently, and reports progress to the daemon. The first error cancels the whole
// transfer.
type transfer struct {
	ctx      context.Context
	cancel   context.CancelCauseFunc
	slots    chan struct{}
	inFlight sync.WaitGroup
	daemon   *rpcConn
	// id identifies the transfer in progress reports. It is 0 if the daemon wants none.
	id int64
	// hasNewChunks is true once a snapshot has delivered a chunk that the store did not have.
	hasNewChunks bool

	lock             sync.Mutex // lock guards the fields below.
	unreportedChunks []ChunkInfo
	reportTimer      *time.Timer
}

func (s *service) newTransfer(ctx context.Context, id int64, slots chan struct{}) *transfer {
	t := &transfer{slots: slots, daemon: s.daemon, id: id}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	return t
}

// start waits for a free slot and runs move in the background, or returns false if the transfer has already
// failed. move must transfer one chunk and return the chunk's size.
func (t *transfer) start(name ChunkID, move func() (int64, error)) bool {
	select {
	case t.slots <- struct{}{}:
	case <-t.ctx.Done():
		return false
	}
	t.inFlight.Go(func() {
		defer func() { <-t.slots }()
		size, err := move()
		if err != nil {
			t.cancel(err)
			return
		}
		t.lock.Lock()
		defer t.lock.Unlock()
		t.unreportedChunks = append(t.unreportedChunks, ChunkInfo{name, size})
		if t.reportTimer == nil {
			t.reportTimer = time.AfterFunc(progressReportInterval, t.reportProgress)
		}
	})
	return true
}

func (t *transfer) reportProgress() {
	t.lock.Lock()
	defer t.lock.Unlock()
	if len(t.unreportedChunks) > 0 && t.id != 0 {
		t.daemon.notify("moved", map[string]any{"transfer": t.id, "parts": t.unreportedChunks})
	}
	t.unreportedChunks, t.reportTimer = nil, nil
}

// wait blocks until all started chunks are done, and returns the first error.
func (t *transfer) wait() error {
	t.inFlight.Wait()
	t.reportProgress()
	defer t.cancel(nil)
	return context.Cause(t.ctx)
}
