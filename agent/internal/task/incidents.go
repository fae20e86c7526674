package task

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"dekuper.io/agent/internal/incidents"
)

const (
	// Libraries' helper processes exit once they notice that their parent has, and a DataLoader's workers check
	// every five seconds. After a failure the wait is short, because the daemon must stop the other workers, and
	// must not mistake a half-written save for a quiet moment.
	helpersExitWithin       = 6 * time.Second
	helpersExitAfterFailure = time.Second
	leftoverPollInterval    = 100 * time.Millisecond
	incidentRefreshInterval = time.Second

	// examinedLogBytes holds a traceback, even with a launcher's report after it.
	examinedLogBytes = 16 << 10

	// fileClockLag is how far the kernel's coarse clock, which dates files, may be behind.
	fileClockLag = 20 * time.Millisecond
)

// BeginCommand discards the incidents so far. Those of a setup that succeeded come from build tools that probe for
// programs and mirrors, or try again.
func (a *Attempts) BeginCommand() {
	a.container.SettleOutput()
	a.ShellErrors.Take()
	a.killsBefore.Store(int64(a.container.MemoryKills()))
	a.outputBeganAt.Store(a.log.size())
	a.refusals.Take(time.Now())
	a.blockedExits.take()
	a.commandBeganAt.Store(time.Now().Add(-fileClockLag).UnixNano())
}

// awaitLeftovers returns the processes that do not exit by themselves soon after the command. After a success, it
// waits for as long as they write files, such as a copy of the model, but no longer than for a save.
func (a *Attempts) awaitLeftovers(exitCode int, order Order) incidents.List {
	endedAt, patience, limit := time.Now(), helpersExitWithin, time.Duration(order.SaveSeconds)*time.Second
	if exitCode != 0 {
		patience, limit = helpersExitAfterFailure, 0
	}
	defer a.container.SettleOutput()
	for saves := a.container.WatchSaves(); ; time.Sleep(leftoverPollInterval) {
		found := a.leftovers()
		if len(found) == 0 {
			return nil
		}
		a.lock.Lock()
		isTold := a.told != ""
		a.lock.Unlock()
		isWriting, waited := limit > 0 && saves.IsSaving(time.Now()), time.Since(endedAt)
		if waited > patience && (!isWriting || isTold || waited > limit) {
			for at := range found {
				found[at].IsWriting = isWriting
			}
			return found
		}
	}
}

func (a *Attempts) leftovers() (found incidents.List) {
	for _, command := range a.container.Leftovers() {
		found.Add(incidents.Incident{Kind: incidents.LeftRunning, Command: a.mask.Redact(command)})
	}
	return found
}

// linesNotRun returns the shell errors of the attempt that has just ended.
func (a *Attempts) linesNotRun() incidents.List {
	for _, line := range a.container.RedirectedErrors(time.Unix(0, a.commandBeganAt.Load())) {
		fmt.Fprintf(a.ShellErrors, "\n%s\n", a.mask.Redact(line))
	}
	return a.ShellErrors.Take()
}

// RecordRefusal notes a connection that the gateway has refused.
func (a *Attempts) RecordRefusal(host string, port int, reason string) {
	a.refusals.Add(a.mask.Redact(host), port, reason, time.Now())
}

// refusedHosts returns none after a success, because the task's `network` has then done what the user wanted.
func (a *Attempts) refusedHosts(exitCode int) incidents.List {
	if exitCode == 0 {
		return nil
	}
	return a.refusals.Take(time.Now())
}

// failure says in which stage an attempt has failed. One that was stopped from outside has not.
func (a *Attempts) failure(exitCode int, told string) incidents.List {
	if told != TimeLimit && (told != "" || exitCode == 0) {
		return nil
	}
	stage := incidents.InCommand
	if a.isInSetup.Load() {
		stage = incidents.InSetup
	}
	return incidents.List{{Kind: incidents.Failure, Count: 1, Stage: stage}}
}

// failureIncidents returns what may explain why an attempt has failed.
func (a *Attempts) failureIncidents(exitCode int, told string) incidents.List {
	return slices.Concat(a.refusedHosts(exitCode), a.fullSharedMemory(exitCode), a.failure(exitCode, told), a.killedSave(told))
}

func (a *Attempts) killedSave(told string) incidents.List {
	if told == "" || !a.container.WasKilledSaving() {
		return nil
	}
	return incidents.List{{Kind: incidents.SaveKilled, Count: 1}}
}

func (a *Attempts) fullSharedMemory(exitCode int) incidents.List {
	if exitCode == 0 {
		return nil
	}
	tail := make([]byte, examinedLogBytes)
	length, _ := a.log.Read(max(0, a.log.size()-examinedLogBytes), tail)
	return a.container.SharedMemoryUse().Incidents(incidents.FailedCommand{
		ExitCode: exitCode, BeganAt: time.Unix(0, a.commandBeganAt.Load()),
		LastOutput: tail[:length], LastOutputAt: a.log.WrittenAt(),
	})
}

func memoryKills(count int) incidents.List {
	if count <= 0 {
		return nil
	}
	return incidents.List{{Kind: incidents.MemoryKill, Count: count}}
}

// logIncidents adds the incidents that the log does not show yet.
func (a *Attempts) logIncidents(kills int, leftovers incidents.List) {
	if kills > 0 {
		a.log.writeNotice(fmt.Sprintf("The task ran out of memory, and the kernel killed %d of its processes.", kills))
	}
	var names []string
	for _, leftover := range leftovers {
		names = append(names, cmp.Or(leftover.Command, "others"))
	}
	if len(names) > 0 {
		a.log.writeNotice("The command has ended, and the run does not wait for what is still running: " + strings.Join(names, ", "))
	}
}

// refreshIncidents keeps an ended attempt's incidents current while other workers may still be running. With MPI
// or Ray, most workers do all their work after their own command has ended.
func (a *Attempts) refreshIncidents(attempt, killsBefore, kills int, settled, leftovers incidents.List) {
	for {
		time.Sleep(incidentRefreshInterval)
		if len(leftovers) > 0 {
			leftovers = a.leftovers()
		}
		kills = max(kills, a.container.MemoryKills()-killsBefore)
		current := slices.Concat(memoryKills(kills), settled, leftovers)
		state, _ := a.Now()
		if state.Attempt != attempt {
			return
		}
		if !slices.Equal(state.Incidents, current) {
			a.change(func(state *State) {
				if state.Attempt == attempt {
					state.Incidents = current
				}
			})
		}
	}
}
