package task

import (
	"cmp"
	"time"

	"dekuper.io/agent/internal/hang"
	"dekuper.io/agent/internal/incidents"
	"dekuper.io/agent/internal/inventory"
	"dekuper.io/agent/internal/userland/stats"
)

// State is what `GET /events` tells. Times are Unix milliseconds.
type State struct {
	Phase string `json:"phase"` // waiting, running or ended
	// Ready: the task's container is there, so a command can start.
	Ready     bool   `json:"ready"`
	Attempt   int    `json:"attempt"`           // The newest that was started; 0: none.
	Workers   []int  `json:"workers,omitempty"` // Ranks that take part in it.
	StartedAt int64  `json:"startedAt,omitempty"`
	EndedAt   int64  `json:"endedAt,omitempty"`
	ExitCode  *int   `json:"exitCode,omitempty"` // 128 + the signal's number after a signal.
	Reason    string `json:"reason,omitempty"`
	LogBytes  int64  `json:"logBytes"`
	// Incidents are set once the attempt has ended.
	Incidents incidents.List `json:"incidents,omitempty"`
	// Inventory is set once the attempt has ended.
	Inventory *inventory.Inventory `json:"inventory,omitempty"`
	// ExtendedSeconds is the time by which the attempt's time limit was moved.
	ExtendedSeconds int `json:"extendedSeconds,omitempty"`
	// Bytes to and from the Internet.
	Sent     int64 `json:"sent,omitempty"`
	Received int64 `json:"received,omitempty"`
	Protocol int   `json:"protocol"`
	// HasSaved: the command may have begun a save since the last snapshot. IsCommitting: a program waits for a snapshot.
	HasSaved     bool `json:"hasSaved,omitempty"`
	IsCommitting bool `json:"isCommitting,omitempty"`
	// IsInSetup is true while the task's setup script runs.
	IsInSetup bool `json:"isInSetup,omitempty"`
	// Standstill is set while the command makes no progress.
	Standstill *hang.Standstill `json:"standstill,omitempty"`
	// AwaitsInputs is true if the command failed for lack of inputs that it had deleted, and a restart brings them back.
	AwaitsInputs bool `json:"awaitsInputs,omitempty"`
	// WasInterrupted is true if the command was ended with SIGINT.
	WasInterrupted bool `json:"-"`
	// GPUProblem says why the container is not ready although it runs.
	GPUProblem string `json:"gpuProblem,omitempty"`
	// IsGPUInUse is true if that problem is only another program on one of the GPUs.
	IsGPUInUse bool `json:"isGpuInUse,omitempty"`
	// GPUs and Architecture are what the container was found to have. They are reported until the first attempt.
	GPUs         []stats.Device `json:"gpus,omitempty"`
	Architecture string         `json:"architecture,omitempty"`
	// GPUIDs names the GPUs that the kubelet has given the container.
	GPUIDs string `json:"gpuIds,omitempty"`
	// AwaitsPolicy is true until the daemon confirms that the pod's network policy is in force. Nothing runs meanwhile.
	AwaitsPolicy bool `json:"awaitsPolicy,omitempty"`
}

// IsQuickTry tells whether the command has run for less than a minute, and nothing has cut it short.
func (s State) IsQuickTry(now time.Time) bool {
	ran := cmp.Or(s.EndedAt, now.UnixMilli()) - s.StartedAt
	return ran < time.Minute.Milliseconds() && (s.Phase != Ended || s.Reason == exited)
}

// HasSucceeded tells whether the command has ended by itself, with the code 0.
func (s State) HasSucceeded() bool {
	return s.Phase == Ended && s.Reason == exited && s.ExitCode != nil && *s.ExitCode == 0
}

// IsKilled tells whether a signal has ended the command, other than the agent's SIGTERM.
func (s State) IsKilled() bool {
	return s.Reason == killed || s.ExitCode != nil && (*s.ExitCode == exitKilled || s.Reason == exited && *s.ExitCode > exitSignals)
}

// Exit codes after a signal, as in a shell.
const (
	exitSignals    = 128
	exitKilled     = exitSignals + 9
	exitTerm       = exitSignals + 15
	exitLastSignal = exitSignals + 31
)

// Phases.
const (
	Waiting = "waiting"
	Running = "running"
	Ended   = "ended"
)

// Why a command ended.
const (
	exited      = "exited"
	Stopped     = "stopped"
	TimeLimit   = "time-limit"
	Peer        = "peer" // Another worker's command failed, or the next attempt begins.
	DiskFull    = "disk-full"
	evicted     = "evicted" // The kubelet ends the pod.
	outOfMemory = "out-of-memory"
	killed      = "killed" // The whole container died under the command.
)

// endReason decides why a command ended. told is the reason why it was told to end, "" if it was not.
func endReason(exitCode int, containerGone bool, told string, memoryKills int) string {
	switch {
	case told != "":
		return told
	case memoryKills > 0 && exitCode == exitKilled:
		return outOfMemory
	case containerGone:
		return killed
	}
	return exited
}
