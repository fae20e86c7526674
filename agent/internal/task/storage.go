package task

import (
	"cmp"
	"fmt"
	"syscall"
	"time"

	"dekuper.io/agent/internal/userland/stats"
)

const (
	// The pause between two looks at the disk is the time in which a fast writer could fill the room, within these bounds.
	storageCheck, storageLongCheck = 100 * time.Millisecond, 2 * time.Second
	fastBytesPerMs                 = 1 << 20
	// The first count waits this long, so that short commands need none.
	storageFirstRest = 500 * time.Millisecond
	// Counts take a fifth of the time at most, unless the machine's disk has filled by this much more than there was room.
	storageUrgent = 4 << 30
	// The files are counted at least this often, even if the machine's disk has not filled, but for at most one part in so many of the time.
	storageCount, storageShare = time.Minute, 1000
	// A pod has 32 MiB for the agent beside the task's storage, and the agent needs about half of them.
	storageSpare = 16 << 20
)

// room returns how many bytes a container may still write. Its storage limits each volume, and their sum. Caches count
// only beyond their own room.
func room(use stats.DiskUse, order Order) int64 {
	excess := max(0, use.Caches-order.CacheBytes)
	return min(order.StorageBytes-use.Largest, order.StorageBytes+storageSpare-use.Total-excess)
}

// watchStorage ends the command when its files exceed its storage, and kills it if it goes on writing. The kubelet's own limit
// is much higher, because the kubelet deletes the pod with all files.
func (a *Attempts) watchStorage(order Order, ended <-chan struct{}) {
	use, isFull := a.awaitFull(ended, func(use stats.DiskUse) int64 { return room(use, order) })
	if !isFull {
		return
	}
	a.endSaying(DiskFull, fmt.Sprintf("dekuper: The task's files take %d MiB, more than its storage of %d MiB, so the command is stopped. "+
		"Raise `resources.storage`. Downloads, caches and installed packages count too.\n", (use.Total+use.Caches)>>20, order.StorageBytes>>20))
	if order.GraceBytes == 0 {
		return
	}
	var limit int64 // From the first count after SIGTERM, because a fast writer has gone on since the count before.
	if _, isFull = a.awaitFull(ended, func(use stats.DiskUse) int64 {
		limit = cmp.Or(limit, use.Total+use.Caches+order.GraceBytes)
		return limit - use.Total - use.Caches
	}); isFull {
		fmt.Fprintf(a.log, "dekuper: The command has written more than %d MiB since SIGTERM, so it is killed.\n", order.GraceBytes>>20)
		a.container.Kill()
	}
}

// awaitFull waits until roomOf is negative for the container's files. It returns false if the command ends before.
// Counting is costly, so it waits until the machine's disk has filled by as much as there was room.
func (a *Attempts) awaitFull(ended <-chan struct{}, roomOf func(stats.DiskUse) int64) (stats.DiskUse, bool) {
	var left int64
	var countedAt, recountAt time.Time
	pause := storageCheck
	usedThen, restsUntil := UsedBytes(a.root.Output()), time.Now().Add(storageFirstRest)
	for wasFull := false; ; {
		select {
		case <-ended:
			return stats.DiskUse{}, false
		case <-time.After(pause):
		}
		used, began := UsedBytes(a.root.Output()), time.Now()
		usedThen = min(usedThen, used) // Other pods free space too.
		excess := used - usedThen - left
		pause = min(max(storageCheck, time.Duration(-excess/fastBytesPerMs)*time.Millisecond), storageLongCheck)
		isDue := began.After(restsUntil) && (excess >= 0 || began.After(recountAt))
		if !wasFull && !isDue && excess < storageUrgent {
			continue
		}
		use, err := a.container.Disk()
		if err != nil {
			continue
		}
		borrowed := a.Borrowed()
		use.Total, use.Largest = use.Total-borrowed, use.Largest-borrowed
		left, usedThen, countedAt = roomOf(use), used, time.Now()
		restsUntil = countedAt.Add(4 * countedAt.Sub(began))
		recountAt = countedAt.Add(max(storageCount, storageShare*countedAt.Sub(began)))
		if left < 0 && wasFull { // One count may meet a file twice while it is moved.
			return use, true
		}
		wasFull = left < 0
	}
}

// UsedBytes returns how full the file system of a folder is.
func UsedBytes(folder string) int64 {
	var disk syscall.Statfs_t
	if syscall.Statfs(folder, &disk) != nil {
		return 0
	}
	return int64(disk.Blocks-disk.Bfree) * disk.Bsize
}
