package container

import "time"

const (
	// A save writes at least minSaveBytes to disk within each saveQuietPeriod. Logs and metrics grow more slowly.
	minSaveBytes    = 256 << 10
	saveQuietPeriod = 10 * time.Second
	saveCheck       = 100 * time.Millisecond
)

// SaveWatch tells processes that are writing a save from those that only go on working and logging. The kernel's
// counters show it for every folder and every file format.
type SaveWatch struct {
	read func() writeCounters
	// pause is how long a save may write nothing at all, as it does during a sync or while it gathers a shard.
	pause time.Duration

	checkedAt time.Time
	// first and last are samples. mark is the one since which bytes count towards minSaveBytes.
	first, mark, last writeCounters
	markedAt          time.Time
	// savedAt is when minSaveBytes were last reached, and activeAt when anything was last written, even to the log.
	savedAt, activeAt time.Time
}

// WatchSaves observes the container's processes from the helper.
func (c *Container) WatchSaves() *SaveWatch {
	return &SaveWatch{read: func() (counters writeCounters) {
		_ = c.query(queryWriteCounters, queryTimeout, &counters) // A container that has ended writes nothing.
		return counters
	}}
}

// IsSaving reports whether a save is under way. It must be called regularly, because it takes the samples.
func (w *SaveWatch) IsSaving(now time.Time) bool {
	if now.Sub(w.checkedAt) >= saveCheck {
		w.sample(now)
	}
	return w.isWriting(now) || w.hasFallenSilent() && now.Sub(w.savedAt) < w.pause
}

func (w *SaveWatch) isWriting(now time.Time) bool { return now.Sub(w.savedAt) < saveQuietPeriod }

// hasFallenSilent reports whether a save was the last thing written. Whatever prints well after it has gone back to work.
func (w *SaveWatch) hasFallenSilent() bool {
	return !w.savedAt.IsZero() && w.activeAt.Sub(w.savedAt) < saveQuietPeriod/2
}

func (w *SaveWatch) sample(now time.Time) {
	current := w.read()
	if w.checkedAt.IsZero() {
		w.first, w.mark, w.last, w.markedAt = current, current, current, now
	}
	if current != w.last {
		w.activeAt = now
	}
	// The sum falls when the agent reaps a process.
	written := current.DiskBytes - w.mark.DiskBytes
	if written >= minSaveBytes {
		w.savedAt = now
	}
	if written >= minSaveBytes || written < 0 || now.Sub(w.markedAt) > saveQuietPeriod {
		w.mark, w.markedAt = current, now
	}
	w.checkedAt, w.last = now, current
}

func (w *SaveWatch) writtenMiB() int64 { return max(0, w.last.DiskBytes-w.first.DiskBytes) >> 20 }
