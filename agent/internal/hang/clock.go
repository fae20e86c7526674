package hang

import "time"

// Interval is the time between two looks.
const Interval = 5 * time.Second

// A shorter standstill is not reported to the daemon, and is no reason to ask the GPUs for their load.
const shortestStandstill = 2 * Interval

// Standstill tells the daemon for how long a worker has made no progress. Each of the first three times is at most the
// one before it.
type Standstill struct {
	Seconds int `json:"seconds"`
	// QuietSeconds is the time without any sign of life.
	QuietSeconds int `json:"quietSeconds"`
	// BlockedSeconds is the time for which every rank has certainly been waiting.
	BlockedSeconds int `json:"blockedSeconds"`
	// LongestSeconds is the attempt's longest quiet time that has ended by itself.
	LongestSeconds int `json:"longestSeconds"`
	// IsGPUBusy means that the ranks may be waiting for a long kernel.
	IsGPUBusy bool `json:"isGpuBusy,omitempty"`
	// IsOpaque means that the program that matters is no Python.
	IsOpaque bool `json:"isOpaque,omitempty"`
	// IsServer is Look.IsServer.
	IsServer bool `json:"isServer,omitempty"`
	// ExitSeconds is the time for which a process has been idle although its main script is over.
	ExitSeconds int    `json:"exitSeconds,omitempty"`
	Ranks       []Rank `json:"ranks,omitempty"`
}

// Clock times the standstills of one attempt. It counts looks, so time in which the agent could not look is left out.
type Clock struct {
	standstill Standstill
}

// Add returns the standstill after a look, or nil. countBusyGPUs is called only during a standstill.
func (c *Clock) Add(look Look, countBusyGPUs func() int) *Standstill {
	const step = int(Interval / time.Second)
	s := &c.standstill
	if look.Verdict == Working {
		*s = Standstill{LongestSeconds: max(s.LongestSeconds, s.QuietSeconds)}
	} else if look.Verdict != Unknown {
		busyGPUs := 0
		if s.Seconds += step; look.Verdict == Waiting && s.Seconds >= int(shortestStandstill.Seconds()) {
			busyGPUs = countBusyGPUs()
		}
		// A process that waits for its GPU spins, but then that GPU is busy.
		isExplained := look.Active <= busyGPUs
		s.QuietSeconds, s.BlockedSeconds = s.QuietSeconds+step, s.BlockedSeconds+step
		if look.Verdict == Unclear || look.IsComputing && !isExplained {
			s.QuietSeconds = 0
		}
		if look.Verdict != Waiting || !isExplained {
			s.BlockedSeconds = 0
		}
		if s.ExitSeconds += step; !look.IsExiting {
			s.ExitSeconds = 0
		}
		s.IsGPUBusy, s.IsOpaque, s.IsServer, s.Ranks = busyGPUs > 0, look.Verdict == Opaque, look.IsServer, look.Ranks
	}
	if s.Seconds < int(shortestStandstill.Seconds()) {
		return nil
	}
	current := *s
	return &current
}
