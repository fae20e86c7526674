package incidents

import (
	"testing"
	"time"
)

func TestSharedMemoryIsSampledMoreOftenAsItFills(t *testing.T) {
	var m SharedMemory
	for free, wanted := range map[uint64]time.Duration{64 << 30: time.Second, 4 << 30: 500 * time.Millisecond} {
		if got := m.record(free, 64<<30, time.Now()); got != wanted {
			t.Errorf("with %d bytes free, it waits %v", free, got)
		}
	}
	if got := m.record(16<<20, 256<<20, time.Now()); got != minSampleInterval {
		t.Errorf("nearly full, it waits %v", got)
	}
}

func TestAFullSharedMemoryIsReportedAfterItsSegmentIsGone(t *testing.T) {
	began := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		leastFree    uint64 // Of 100.
		seenAt       time.Duration
		exitCode     int
		output       string
		lastOutputAt time.Duration
		isReported   bool
	}{
		"seen full":                     {0, time.Second, 1, "", time.Second, true},
		"seen rising, then SIGBUS":      {40, time.Second, 135, "", 0, true},
		"seen rising, then a worker's":  {40, time.Second, 1, "killed by signal: Bus error.", time.Second, true},
		"too large a request":           {100, time.Second, 1, "for file </torch_7_1_0>: No space left on device (28)", time.Second, true},
		"half full, and another error":  {40, time.Second, 1, "KeyError: 1", time.Second, false},
		"SIGBUS with room to spare":     {90, time.Second, 135, "Bus error", time.Second, false},
		"a full disk":                   {90, time.Second, 1, "No space left on device: '/output/a'", time.Second, false},
		"full, and then an hour's work": {0, time.Second, 1, "", time.Hour, false},
		"full in an earlier attempt":    {0, -time.Second, 135, "", time.Second, false},
	} {
		var m SharedMemory
		m.record(c.leastFree, 100, began.Add(c.seenAt))
		m.record(100, 100, began.Add(c.seenAt+time.Millisecond))
		got := m.Use().Incidents(FailedCommand{c.exitCode, began, []byte(c.output), began.Add(c.lastOutputAt)})
		if (len(got) > 0) != c.isReported {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
