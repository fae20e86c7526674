package task

import (
	"fmt"
	"syscall"
	"time"

	"dekuper.io/agent/internal/userland/stats"
)

const (
	storageCheck = 500 * time.Millisecond
	// The files are counted at least this often, even if the machine's disk has not filled.
	storageCount = time.Minute
	// A pod has 32 MiB for the agent beside the task's storage, and the agent needs about half of them.
	storageSpare = 16 << 20
)

// room returns how many bytes a container may still write. The kubelet limits each volume, and their sum.
func room(use stats.DiskUse, storageBytes int64) int64 {
	return min(storageBytes-use.Largest, storageBytes+storageSpare-use.Total)
}

// watchStorage ends the command when its files exceed its storage. Otherwise the kubelet would delete the pod with all of them.
// Counting is costly, so it waits until the machine's disk has filled by as much as there was room.
func (a *Attempts) watchStorage(storageBytes int64, ended <-chan struct{}) {
	var left, usedThen int64
	var countedAt, restsUntil time.Time
	for wasFull := false; ; {
		select {
		case <-ended:
			return
		case <-time.After(storageCheck):
		}
		used, began := usedBytes(a.root.Output()), time.Now()
		usedThen = min(usedThen, used) // Other pods free space too.
		if !wasFull && (began.Before(restsUntil) || used-usedThen < left && began.Sub(countedAt) < storageCount) {
			continue
		}
		use, err := a.container.Disk()
		if err != nil {
			continue
		}
		left, usedThen, countedAt = room(use, storageBytes), used, time.Now()
		restsUntil = countedAt.Add(4 * countedAt.Sub(began))
		if left < 0 && wasFull { // One count may meet a file twice while it is moved.
			if a.end(DiskFull) {
				fmt.Fprintf(a.log, "dekuper: The task's files take %d MiB, more than its storage of %d MiB, so the command is stopped. "+
					"Raise `resources.storage`. Downloads, caches and installed packages count too.\n", use.Total>>20, storageBytes>>20)
			}
			return
		}
		wasFull = left < 0
	}
}

// usedBytes returns how full the file system of a folder is.
func usedBytes(folder string) int64 {
	var disk syscall.Statfs_t
	if syscall.Statfs(folder, &disk) != nil {
		return 0
	}
	return int64(disk.Blocks-disk.Bfree) * disk.Bsize
}
