package main

import (
	"os"
	"runtime"
	"strconv"
	"sync"
)

const (
	// Threads that run Go code at once: the ordered vCPUs, within these bounds.
	fewestThreads, mostThreads = 4, 64
	// Threads beside them, which are blocked in system calls.
	waitingThreads = 20
)

// warmUp creates all threads that this process will need. Later a fork bomb may use up the pod's process
// limit, and a Go program crashes if it cannot create a thread.
func warmUp() {
	ordered, _ := strconv.Atoi(os.Getenv("DEKUPER_VCPUS"))
	busyThreads := min(max(fewestThreads, ordered), mostThreads)
	runtime.GOMAXPROCS(min(busyThreads, runtime.NumCPU()))
	warmThreads := busyThreads + waitingThreads + 2*max(0, runtime.GOMAXPROCS(0)-fewestThreads)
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
