package main

import (
	"runtime"
	"sync"
)

// Number of threads that run Go code at once, and the total number, which includes those blocked in system calls.
const (
	busyThreads = 4
	warmThreads = 24
)

// warmUp creates all threads that this process will need. Later a fork bomb may use up the pod's process
// limit, and a Go program crashes if it cannot create a thread.
func warmUp() {
	runtime.GOMAXPROCS(min(busyThreads, runtime.NumCPU()))
	var all, held sync.WaitGroup
	all.Add(warmThreads)
	for range warmThreads {
		held.Go(func() {
			runtime.LockOSThread() // One thread for each goroutine.
			defer runtime.UnlockOSThread()
			all.Done()
			all.Wait()
		})
	}
	held.Wait()
}
