package store

import (
	"context"
	"sync"
	"time"
)

// transfer moves chunks side by side, and tells the daemon which ones have moved. The first failure ends it.
type transfer struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	slots chan struct{}
	inFlight sync.WaitGroup
	daemon *rpcConn
	id int64 // The daemon's name for it. 0: it wants no reports.
	// hasNews: a snapshot has brought a chunk that the store lacked.
	hasNewChunks bool

	lock     sync.Mutex // Guards the fields below.
	unreportedChunks    []ChunkInfo
	reportTimer *time.Timer
}

func (s *service) newTransfer(ctx context.Context, id int64, slots chan struct{}) *transfer {
	t := &transfer{slots: slots, daemon: s.daemon, id: id}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	return t
}

// start waits for a place, and moves a chunk in the background. `move` returns its size. It returns false if the transfer has failed.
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
		if t.unreportedChunks = append(t.unreportedChunks, ChunkInfo{name, size}); t.reportTimer == nil {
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

// wait returns when all chunks have moved, or with the first failure.
func (t *transfer) wait() error {
	t.inFlight.Wait()
	t.reportProgress()
	defer t.cancel(nil)
	return context.Cause(t.ctx)
}
