package hang

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"dekuper.io/agent/internal/pystack"
)

// This file judges the processes whose main script is over. Only load counts for them, because a tracker that tries to
// reach its server for ever moves through its code like any program.

// A slow upload stays above this rate, and retries with their log lines below it.
const exitBytesPerSecond = 8 << 10

// split returns the processes with these ids and their descendants, and all the others.
func (s sample) split(pids []int) (within, others sample) {
	within, others = sample{s.at, nil, s.networkBytes}, sample{s.at, nil, s.networkBytes}
	isWithin := map[int]bool{}
	for _, p := range s.processes {
		if isWithin[p.pid] = isWithin[p.parentPID] || slices.Contains(pids, p.pid); isWithin[p.pid] {
			within.processes = append(within.processes, p)
		} else {
			others.processes = append(others.processes, p)
		}
	}
	return within, others
}

// judgeExits is judge for a task in which the main scripts of some processes are over.
func judgeExits(before, now sample, pids []int) Look {
	exiting, others := now.split(pids)
	if len(exiting.processes) == 0 {
		return judge(before, now)
	}
	if !slices.ContainsFunc(others.processes, (*process).hasConnection) {
		others.networkBytes = before.networkBytes
	}
	look := judge(before, others)
	if look.Verdict == Working || hasLoad(before, exiting) {
		return Look{Verdict: Working}
	}
	if look.Verdict == Opaque && len(others.ranks()) == 0 {
		look.Verdict = Waiting // The Python that matters is among the exiting ones.
	}
	var blocked []*process
	for _, p := range exiting.processes {
		if slices.Contains(pids, p.pid) {
			blocked = append(blocked, p)
		}
	}
	look.IsExiting, look.IsServer = true, slices.ContainsFunc(exiting.processes, (*process).outlivesScriptToServe)
	look.Ranks = describeRanks(blocked[:min(len(blocked), maxRanks)], now.exitPlaceOf)
	return look
}

// hasLoad reports whether the processes of a sample have computed or transferred since an earlier one.
func hasLoad(before, now sample) bool {
	elapsed := now.at.Sub(before.at)
	var bytes int64
	for _, p := range now.processes {
		old := before.find(p)
		bytes += p.bytes - old.bytes
		isThreadBusy := slices.ContainsFunc(p.threads, func(t thread) bool { return t.state == 'R' && old.find(t.ID).state == 'R' })
		if (isBusy(p.cpu-old.cpu, elapsed, p.state, old.state) || isThreadBusy) && !p.onlySpins(old, elapsed) || p.state == 'D' {
			return true
		}
	}
	// A process's own counters miss send(2), and the pod's traffic may be the agent's.
	least := int64(exitBytesPerSecond * elapsed.Seconds())
	return bytes > least || now.networkBytes-before.networkBytes > least && slices.ContainsFunc(now.processes, (*process).hasConnection)
}

// hasConnection reports whether the process has a TCP connection open.
func (p *process) hasConnection() bool {
	const established, stateColumn, inodeColumn = "01", 3, 9
	folder := "/proc/" + strconv.Itoa(p.pid)
	descriptors, _ := filepath.Glob(folder + "/fd/*")
	isOpen := map[string]bool{}
	for _, descriptor := range descriptors {
		target, _ := os.Readlink(descriptor)
		isOpen[target] = true
	}
	for _, table := range []string{"/net/tcp", "/net/tcp6"} {
		text, _ := os.ReadFile(folder + table)
		for line := range strings.Lines(string(text)) {
			if row := strings.Fields(line); len(row) > inodeColumn && row[stateColumn] == established && isOpen["socket:["+row[inodeColumn]+"]"] {
				return true
			}
		}
	}
	return false
}

// onlySpins reports whether all of a process's load is its main thread's wait on a flag, as in NCCL's teardown.
func (p *process) onlySpins(old *process, elapsed time.Duration) bool {
	if len(p.threads) == 0 || len(old.threads) == 0 {
		return false
	}
	main, was := p.threads[0], old.threads[0]
	return main.state == 'R' && slices.Equal(main.Frames, was.Frames) && p.nativeState == old.nativeState && p.faults == old.faults &&
		!isBusy(p.cpu-old.cpu-(main.cpu-was.cpu), elapsed, 0, 0)
}

// outlivesScriptToServe reports whether the process is a server that a script has left to a thread or a child.
func (p *process) outlivesScriptToServe() bool {
	if len(p.threads) == 0 {
		return false
	}
	main := p.threads[0]
	return main.isServing() && p.hasOwnCode() || main.isJoiningThreads() && slices.ContainsFunc(p.threads, thread.isServing)
}

// exitPlaceOf returns the line that blocks a process's exit: in an exit handler, or else in a thread or a child.
func (s sample) exitPlaceOf(p *process) string {
	if len(p.threads) == 0 {
		return placeOf(nil)
	}
	threads := p.threads[:1]
	if p.threads[0].isJoiningThreads() {
		threads = p.threads
	}
	threads = slices.Clone(threads)
	for _, child := range s.pythonsBelow(p) {
		threads = append(threads, child.threads[0])
	}
	for _, isTelling := range []func(pystack.Frame) bool{isOwn, isPackaged} {
		for _, t := range threads {
			if calls := t.calls(); slices.ContainsFunc(calls, isTelling) {
				return placeOf(slices.DeleteFunc(slices.Clone(calls), isStandard))
			}
		}
	}
	return placeOf(p.threads[0].Frames)
}

// ExitPlace returns what blocks the exit of the first of these processes. The others are its descendants.
func ExitPlace(pids []int) string {
	s := takeSample(pids, sample{})
	if len(s.processes) == 0 {
		return placeOf(nil)
	}
	return s.exitPlaceOf(s.processes[0])
}

// IsLoaded observes processes for a while, and reports whether they compute or transfer.
func IsLoaded(pids func() []int, period time.Duration) bool {
	before := takeSample(pids(), sample{})
	time.Sleep(period)
	return hasLoad(before, takeSample(pids(), before))
}
