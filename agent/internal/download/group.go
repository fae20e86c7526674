package download

import (
	"context"
	"sync"
)

// group runs functions concurrently. The first failure cancels the others.
type group struct {
	ctx     context.Context
	fail    context.CancelCauseFunc
	running sync.WaitGroup
}

func newGroup(ctx context.Context) *group {
	ctx, fail := context.WithCancelCause(ctx)
	return &group{ctx: ctx, fail: fail}
}

// start waits for one of the slots, and then runs work in the background.
func (g *group) start(slots chan struct{}, work func() error) {
	select {
	case <-g.ctx.Done():
	case slots <- struct{}{}:
		g.running.Go(func() {
			defer func() { <-slots }()
			if err := work(); err != nil {
				g.fail(err)
			}
		})
	}
}

// wait returns the first failure, after all functions have returned.
func (g *group) wait() error {
	g.running.Wait()
	defer g.fail(nil)
	return context.Cause(g.ctx)
}
