package task

import (
	"cmp"
	"fmt"
	"syscall"
	"time"

	"dekuper.io/agent/internal/userland/stats"
)

const (
	// The disk is polled as often as a fast writer could use up the remaining storage, within these bounds.
	minDiskPollInterval  = 100 * time.Millisecond
	maxDiskPollInterval  = 2 * time.Second
	fastWriterBytesPerMs = 1 << 20
	// firstScanDelay postpones the first scan of the container's files, so that short commands need none.
	firstScanDelay = 500 * time.Millisecond
	// urgentExcessBytes is how far disk usage may grow beyond the remaining storage before a scan starts
	// without waiting for its cooldown.
	urgentExcessBytes = 4 << 30
	// Even if disk usage has not grown, the files are scanned again after rescanInterval, or after
	// rescanIntervalFactor times the last scan's duration if that is longer.
	rescanInterval, rescanIntervalFactor = time.Minute, 1000
	// storageToleranceBytes is how far the task's total may exceed its storage. It is the unused half of the
	// 32 MiB that a pod reserves for the agent.
	storageToleranceBytes = 16 << 20
)

// remainingStorage returns how many more bytes the container may write. The storage limit applies to each
// volume and to their sum. Caches count only where they exceed their own allowance.
func remainingStorage(usage stats.DiskUsage, order Order) int64 {
	excess := max(0, usage.Caches-order.CacheBytes)
	return min(order.StorageBytes-usage.Largest, order.StorageBytes+storageToleranceBytes-usage.Total-excess)
}

// watchStorage stops the command when its files exceed its storage, and kills it if it keeps writing. The
// kubelet's own limit is set much higher, because an eviction would delete all of the pod's files.
func (a *Attempts) watchStorage(order Order, ended <-chan struct{}) {
	usage, isFull := a.awaitStorageFull(ended, func(usage stats.DiskUsage) int64 {
		return remainingStorage(usage, order)
	})
	if !isFull {
		return
	}
	a.endSaying(
		DiskFull,
		fmt.Sprintf(
			"dekuper: The task's files take %d MiB, more than its storage of %d MiB, so the command is stopped. "+
				"Raise `resources.storage`. Downloads, caches and installed packages count too.\n",
			(usage.Total+usage.Caches)>>20,
			order.StorageBytes>>20,
		),
	)
	if order.GraceBytes == 0 {
		return
	}
	// The limit is based on the first scan after SIGTERM, because a fast writer is already well past the
	// previous scan.
	var limit int64
	if _, isFull = a.awaitStorageFull(ended, func(usage stats.DiskUsage) int64 {
		limit = cmp.Or(limit, usage.Total+usage.Caches+order.GraceBytes)
		return limit - usage.Total - usage.Caches
	}); isFull {
		fmt.Fprintf(
			a.log,
			"dekuper: The command has written more than %d MiB since SIGTERM, so it is killed.\n",
			order.GraceBytes>>20,
		)
		a.container.Kill()
	}
}

// awaitStorageFull waits until remainingBytes is negative for the container's files. It returns false if the
// command ends first.
//
// Scanning the files is expensive, whereas asking for the usage of the machine's whole disk is cheap. It
// therefore polls the disk, and scans when usage has grown by as much as the task had left. A cooldown keeps
// scans to a fifth of the time.
func (a *Attempts) awaitStorageFull(
	ended <-chan struct{},
	remainingBytes func(stats.DiskUsage) int64,
) (stats.DiskUsage, bool) {
	var remaining int64
	var scannedAt, rescanAt time.Time
	interval := minDiskPollInterval
	usedAtLastScan := UsedBytes(a.root.Output())
	cooldownEnd := time.Now().Add(firstScanDelay)
	for wasFull := false; ; {
		select {
		case <-ended:
			return stats.DiskUsage{}, false
		case <-time.After(interval):
		}
		used := UsedBytes(a.root.Output())
		startedAt := time.Now()
		// Lower the reference point when other pods free space, which would otherwise hide this task's
		// growth.
		usedAtLastScan = min(usedAtLastScan, used)
		excess := used - usedAtLastScan - remaining
		interval = min(
			max(minDiskPollInterval, time.Duration(-excess/fastWriterBytesPerMs)*time.Millisecond),
			maxDiskPollInterval,
		)
		isDue := startedAt.After(cooldownEnd) && (excess >= 0 || startedAt.After(rescanAt))
		if !wasFull && !isDue && excess < urgentExcessBytes {
			continue
		}
		usage, err := a.container.MeasureDiskUsage()
		if err != nil {
			continue
		}
		borrowed := a.Borrowed()
		usage.Total -= borrowed
		usage.Largest -= borrowed
		remaining = remainingBytes(usage)
		usedAtLastScan = used
		scannedAt = time.Now()
		cooldownEnd = scannedAt.Add(4 * scannedAt.Sub(startedAt))
		rescanAt = scannedAt.Add(max(rescanInterval, rescanIntervalFactor*scannedAt.Sub(startedAt)))
		// Two scans in a row must agree, because a single scan may count a file twice while it is being
		// moved.
		if remaining < 0 && wasFull {
			return usage, true
		}
		wasFull = remaining < 0
	}
}

// UsedBytes returns the space in use on the file system that contains folder, or 0 if that is unknown.
func UsedBytes(folder string) int64 {
	var disk syscall.Statfs_t
	if syscall.Statfs(folder, &disk) != nil {
		return 0
	}
	return int64(disk.Blocks-disk.Bfree) * disk.Bsize
}
