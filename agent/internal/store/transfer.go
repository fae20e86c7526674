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
	places chan struct{}
	moving sync.WaitGroup
	daemon *calls
	number int64 // The daemon's name for it. 0: it wants no reports.
	// hasNews: a snapshot has brought a chunk that the store lacked.
	hasNews bool

	lock     sync.Mutex // Guards the fields below.
	moved    []Part
	reporter *time.Timer
}

func (p *program) newTransfer(ctx context.Context, number int64, places chan struct{}) *transfer {
	t := &transfer{places: places, daemon: p.daemon, number: number}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	return t
}

// start waits for a place, and moves a chunk in the background. `move` returns its size. It returns false if the transfer has failed.
func (t *transfer) start(name Name, move func() (int64, error)) bool {
	select {
	case t.places <- struct{}{}:
	case <-t.ctx.Done():
		return false
	}
	t.moving.Go(func() {
		defer func() { <-t.places }()
		size, err := move()
		if err != nil {
			t.cancel(err)
			return
		}
		t.lock.Lock()
		defer t.lock.Unlock()
		if t.moved = append(t.moved, Part{name, size}); t.reporter == nil {
			t.reporter = time.AfterFunc(reportEvery, t.report)
		}
	})
	return true
}

func (t *transfer) report() {
	t.lock.Lock()
	defer t.lock.Unlock()
	if len(t.moved) > 0 && t.number != 0 {
		t.daemon.tell("moved", map[string]any{"transfer": t.number, "parts": t.moved})
	}
	t.moved, t.reporter = nil, nil
}

// wait returns when all chunks have moved, or with the first failure.
func (t *transfer) wait() error {
	t.moving.Wait()
	t.report()
	defer t.cancel(nil)
	return context.Cause(t.ctx)
}
