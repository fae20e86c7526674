package container

import (
	"testing"
	"time"
)

func TestASaveIsToldFromOtherWork(t *testing.T) {
	const line, chunk = 80, 100_000
	saveUntil := func(end, printed int64) func(int64) (int64, int64) {
		return func(second int64) (int64, int64) {
			if second <= end {
				return chunk, chunk
			}
			return 0, printed
		}
	}
	for name, test := range map[string]struct {
		// written returns the bytes of one second: to disk, and in total.
		written func(second int64) (disk, total int64)
		// endsAt is the first second from 30 on in which no save is seen.
		endsAt int64
	}{
		"a steady save":            {saveUntil(600, 0), 600},
		"a save that stalls":       {saveUntil(45, 0), 45 + 60},
		"a save, then more steps":  {saveUntil(45, line), 45 + 10},
		"silence":                  {saveUntil(0, 0), 30},
		"a log file":               {func(int64) (int64, int64) { return 4096, line }, 30},
		"batches through the pipe": {func(int64) (int64, int64) { return 0, 50 << 20 }, 30},
	} {
		var counters writeCounters
		watch := SaveWatch{read: func() writeCounters { return counters }, pause: time.Minute}
		start, second := time.Now(), int64(0)
		for ; second < 600 && (watch.IsSaving(start.Add(time.Duration(second)*time.Second)) || second < 30); second++ {
			disk, total := test.written(second + 1)
			counters.DiskBytes, counters.TotalBytes = counters.DiskBytes+disk, counters.TotalBytes+total
		}
		if second != test.endsAt {
			t.Errorf("%s: ends at %d, wanted %d", name, second, test.endsAt)
		}
	}
}
