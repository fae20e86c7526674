package sealed

import (
	"iter"
	"runtime"
)

// inOrder processes several items at the same time, and yields the results in order.
func inOrder[Item, Result any](items []Item, work func(Item) Result) iter.Seq2[int, Result] {
	return func(yield func(int, Result) bool) {
		atOnce := runtime.GOMAXPROCS(0) + 1 // One waits until its result is taken.
		running := make(chan chan Result, atOnce)
		next := 0
		for at := range items {
			for ; next < min(at+atOnce, len(items)); next++ {
				item, done := items[next], make(chan Result, 1)
				running <- done
				go func() { done <- work(item) }()
			}
			if !yield(at, <-<-running) {
				return
			}
		}
	}
}
