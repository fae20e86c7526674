package task

import (
	"cmp"
	"fmt"
	"syscall"
	"time"

	"dekuper.io/agent/internal/userland/stats"
)

const (
	// The disk polling interval is the time that a fast writer would need to fill the remaining storage,
	// clamped to this minimum and maximum.
	minDiskPollInterval  = 100 * time.Millisecond
	maxDiskPollInterval  = 2 * time.Second
	fastWriterBytesPerMs = 1 << 20
	// firstScanDelay postpones the first scan of the container's files, so that short commands finish without
	// a scan.
	firstScanDelay = 500 * time.Millisecond
	// urgentExcessBytes is the threshold for skipping the cooldown between scans. If disk growth exceeds the
	// task's remaining storage by this much, a scan starts immediately.
	urgentExcessBytes = 4 << 30
	// The files are rescanned periodically even if disk usage has not grown. The period is
	// max(rescanInterval, rescanIntervalFactor * duration of the last scan).
	rescanInterval, rescanIntervalFactor = time.Minute, 1000
	// storageToleranceBytes is how far the task's total disk usage may exceed its storage limit. A pod
	// reserves 32 MiB for the agent, and this tolerance is the unused half.
	storageToleranceBytes = 16 << 20
)

// remainingStorage returns how many more bytes the container may write. The storage limit applies both to
// each volume and to the total. Caches have a separate allowance, order.CacheBytes, and only their excess
// counts towards the total.
func remainingStorage(usage stats.DiskUsage, order Order) int64 {
	excess := max(0, usage.Caches-order.CacheBytes)
	return min(order.StorageBytes-usage.Largest, order.StorageBytes+storageToleranceBytes-usage.Total-excess)
}

// watchStorage stops the command when its files exceed the storage limit. A command that keeps writing is
// then killed. The kubelet's own limit is set much higher, because an eviction would delete all of the pod's
// files.
func (a *Attempts) watchStorage(order Order, ended <-chan struct{}) {
	usage, isFull := a.awaitStorageFull(ended, func(usage stats.DiskUsage) int64 {
		remaining := remainingStorage(usage, order)
		return remaining - a.HoldSetupFilesWithin(remaining)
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
	// The command may write GraceBytes more while it shuts down. Count from the first scan after SIGTERM,
	// because a fast writer may have written a lot between the previous scan and the signal.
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
// Scanning the files is expensive, but reading the usage of the machine's whole disk is cheap. So this
// function polls the disk's usage, and scans once the growth could have used up the task's remaining storage.
// A cooldown limits scanning to 20% of the elapsed time.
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
		// Lower the baseline when other pods free space. Otherwise the freed space would hide this task's
		// writes.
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

// UsedBytes returns the space in use on the file system that contains folder, or 0 on error.
func UsedBytes(folder string) int64 {
	var disk syscall.Statfs_t
	if syscall.Statfs(folder, &disk) != nil {
		return 0
	}
	return int64(disk.Blocks-disk.Bfree) * disk.Bsize
}
