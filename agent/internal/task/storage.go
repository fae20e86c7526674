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
	minDiskPollInterval, maxDiskPollInterval = 100 * time.Millisecond, 2 * time.Second
	fastWriterBytesPerMs                 = 1 << 20
	// The first count waits this long, so that short commands need none.
	firstScanDelay = 500 * time.Millisecond
	// Counts take a fifth of the time at most, unless the machine's disk has filled by this much more than there was room.
	urgentExcessBytes = 4 << 30
	// The files are counted at least this often, even if the machine's disk has not filled, but for at most one part in so many of the time.
	rescanInterval, rescanIntervalFactor = time.Minute, 1000
	// A pod has 32 MiB for the agent beside the task's storage, and the agent needs about half of them.
	storageToleranceBytes = 16 << 20
)

// room returns how many bytes a container may still write. Its storage limits each volume, and their sum. Caches count
// only beyond their own room.
func remainingStorage(usage stats.DiskUsage, order Order) int64 {
	excess := max(0, usage.Caches-order.CacheBytes)
	return min(order.StorageBytes-usage.Largest, order.StorageBytes+storageToleranceBytes-usage.Total-excess)
}

// watchStorage ends the command when its files exceed its storage, and kills it if it goes on writing. The kubelet's own limit
// is much higher, because the kubelet deletes the pod with all files.
func (a *Attempts) watchStorage(order Order, ended <-chan struct{}) {
	usage, isFull := a.awaitStorageFull(ended, func(usage stats.DiskUsage) int64 { return remainingStorage(usage, order) })
	if !isFull {
		return
	}
	a.endSaying(DiskFull, fmt.Sprintf("dekuper: The task's files take %d MiB, more than its storage of %d MiB, so the command is stopped. "+
		"Raise `resources.storage`. Downloads, caches and installed packages count too.\n", (usage.Total+usage.Caches)>>20, order.StorageBytes>>20))
	if order.GraceBytes == 0 {
		return
	}
	var limit int64 // From the first count after SIGTERM, because a fast writer has gone on since the count before.
	if _, isFull = a.awaitStorageFull(ended, func(usage stats.DiskUsage) int64 {
		limit = cmp.Or(limit, usage.Total+usage.Caches+order.GraceBytes)
		return limit - usage.Total - usage.Caches
	}); isFull {
		fmt.Fprintf(a.log, "dekuper: The command has written more than %d MiB since SIGTERM, so it is killed.\n", order.GraceBytes>>20)
		a.container.Kill()
	}
}

// awaitFull waits until roomOf is negative for the container's files. It returns false if the command ends before.
// Counting is costly, so it waits until the machine's disk has filled by as much as there was room.
func (a *Attempts) awaitStorageFull(ended <-chan struct{}, remainingBytes func(stats.DiskUsage) int64) (stats.DiskUsage, bool) {
	var remaining int64
	var scannedAt, rescanAt time.Time
	interval := minDiskPollInterval
	usedAtLastScan, cooldownEnd := UsedBytes(a.root.Output()), time.Now().Add(firstScanDelay)
	for wasFull := false; ; {
		select {
		case <-ended:
			return stats.DiskUsage{}, false
		case <-time.After(interval):
		}
		used, startedAt := UsedBytes(a.root.Output()), time.Now()
		usedAtLastScan = min(usedAtLastScan, used) // Other pods free space too.
		excess := used - usedAtLastScan - remaining
		interval = min(max(minDiskPollInterval, time.Duration(-excess/fastWriterBytesPerMs)*time.Millisecond), maxDiskPollInterval)
		isDue := startedAt.After(cooldownEnd) && (excess >= 0 || startedAt.After(rescanAt))
		if !wasFull && !isDue && excess < urgentExcessBytes {
			continue
		}
		usage, err := a.container.MeasureDiskUsage()
		if err != nil {
			continue
		}
		borrowed := a.Borrowed()
		usage.Total, usage.Largest = usage.Total-borrowed, usage.Largest-borrowed
		remaining, usedAtLastScan, scannedAt = remainingBytes(usage), used, time.Now()
		cooldownEnd = scannedAt.Add(4 * scannedAt.Sub(startedAt))
		rescanAt = scannedAt.Add(max(rescanInterval, rescanIntervalFactor*scannedAt.Sub(startedAt)))
		if remaining < 0 && wasFull { // One count may meet a file twice while it is moved.
			return usage, true
		}
		wasFull = remaining < 0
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
