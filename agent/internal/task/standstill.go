package task

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"dekuper.io/agent/internal/hang"
	"dekuper.io/agent/internal/sessions/frames"
	"dekuper.io/agent/internal/userland/stats"
)

const (
	// A GPU that runs a kernel, even a deadlocked one, reports nearly 100 %.
	busyGPUPercent  = 50
	gpuLoadLifetime = 15 * time.Second
	maxStatsBytes   = 1 << 20
)

// watchProgress keeps State.Standstill up to date until the attempt is over. The daemon decides what follows from it,
// because only it knows about the other workers.
func (a *Attempts) watchProgress(attempt int, over <-chan struct{}) {
	var clock hang.Clock
	var busyGPUs int
	var countedAt time.Time
	countBusyGPUs := func() int {
		if time.Since(countedAt) > gpuLoadLifetime {
			busyGPUs, countedAt = a.countBusyGPUs(attempt), time.Now()
		}
		return busyGPUs
	}
	ticker := time.NewTicker(hang.Interval)
	defer ticker.Stop()
	for {
		select {
		case <-over:
			return
		case <-ticker.C:
		}
		look := hang.Look{Verdict: hang.Working}
		if !a.isInSetup.Load() && !a.isCommitting.Load() {
			look = a.container.Look()
		}
		standstill := clock.Add(look, countBusyGPUs)
		a.lock.Lock()
		if a.state.Attempt == attempt {
			a.state.Standstill = standstill // The next heartbeat carries it.
		}
		a.lock.Unlock()
	}
}

func (a *Attempts) countBusyGPUs(attempt int) (count int) {
	streams, err := a.StartBeside(context.Background(), attempt, []string{a.root.Agent(), "stats", "disk=false"}, nil, nil)
	if err != nil {
		return 0
	}
	defer streams.Close()
	_ = streams.SetDeadline(time.Now().Add(gpuLoadLifetime))
	var text bytes.Buffer
	var figures stats.Stats
	_, _ = frames.Join(io.LimitReader(streams, maxStatsBytes), &text, io.Discard)
	_ = json.Unmarshal(text.Bytes(), &figures)
	for _, gpu := range figures.GPUs {
		if gpu.LoadPercent >= busyGPUPercent || gpu.IsLoadUnknown { // With MIG, the driver tells no load.
			count++
		}
	}
	return count
}

// MarkHung makes the end of an attempt quick, because blocked processes would outlast their grace period.
func (a *Attempts) MarkHung(attempt int) { a.hungAttempt.Store(int64(attempt)) }

// LogStacks writes a notice into the log, if there is one, and then the stacks of these ranks.
func (a *Attempts) LogStacks(notice string, ranks []int) {
	if notice != "" {
		a.log.writeNotice(notice)
	}
	if len(ranks) == 0 {
		return
	}
	stacks, _ := a.container.Stacks()
	for _, stack := range stacks {
		if stack.Rank == nil || !slices.Contains(ranks, stack.Rank.Rank) {
			continue
		}
		lines := []string{fmt.Sprintf("the stack of rank %d, most recent call last:", stack.Rank.Rank)}
		for _, frame := range stack.Frames {
			lines = append(lines, fmt.Sprintf("dekuper:   %s:%d, in %s", frame.File, frame.Line, frame.Function))
		}
		a.log.writeNotice(strings.Join(lines, "\n"))
	}
}
