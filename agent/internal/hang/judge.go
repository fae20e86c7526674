package hang

import (
	"regexp"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"dekuper.io/agent/internal/pystack"
)

// Verdict says what a task did between two samples. Of its processes' verdicts, the highest counts.
type Verdict int

const (
	// Unknown means that the samples cannot be compared.
	Unknown Verdict = iota
	// Waiting means that no interpreter has moved on, except to poll inside a library.
	Waiting
	// Sleeping means that a rank waits for the clock: in one long sleep, or between a library's polls of something outside.
	Sleeping
	// Opaque means that the program that matters is no Python, so a wait cannot be told from work.
	Opaque
	// Unclear means signs of life that a hang may have too, such as a loop of the task's own around a sleep.
	Unclear
	// Working means progress, or a wait that is meant: for requests, or at a breakpoint.
	Working
)

// Loggers, monitors and launchers stay far below these rates, and downloads, saves and compilers above them.
const (
	busyShare           = 0.1
	busyBytesPerSecond  = 64 << 10
	busyFaultsPerSecond = 20
)

const (
	// A sleep of the task's own that ends within shortSleep is a sign of life. One beyond longestSleep stands for ever.
	shortSleep   = 5 * time.Minute
	longestSleep = 24 * time.Hour
)

var subprocessPattern = regexp.MustCompile(`/subprocess\.py$`)

// Look is the comparison of two samples.
type Look struct {
	Verdict Verdict
	// Active counts the Python processes that have run native code without returning from it. They may be computing,
	// or spinning while they wait for a GPU or a lock.
	Active int
	// IsComputing is true if any of these does more than spin on a flag.
	IsComputing bool
	// IsServer is true if a background thread may be waiting for requests. Libraries such as W&B and fsspec keep
	// the same kind of thread, so the daemon decides, by whether the log has steps.
	IsServer bool
	// IsExiting is true if a process is idle although its main script is over. Ranks then has only those processes.
	IsExiting bool
	Ranks     []Rank
}

func judge(before, now sample) (look Look) {
	elapsed := now.at.Sub(before.at)
	ranks := now.ranks()
	raise := func(verdict Verdict) { look.Verdict = max(look.Verdict, verdict) }
	raise(Waiting)
	bytes := now.networkBytes - before.networkBytes
	isAwaited := slices.ContainsFunc(ranks, (*process).waitsForProgram)
	var pythonCPU, otherCPU time.Duration
	for _, p := range now.processes {
		old := before.find(p)
		bytes += p.bytes - old.bytes
		isBusy := isBusy(p.cpu-old.cpu, elapsed, p.state, old.state)
		switch {
		case len(p.threads) == 0:
			if len(now.pythonsBelow(p)) == 0 {
				otherCPU = max(otherCPU, p.ownCPU)
			}
			if isBusy && len(ranks) > 0 {
				raise(Working) // A compiler or a converter is at work.
			} else if isAwaited && p.bytes != old.bytes {
				raise(Unclear) // It may be a slow download.
			}
		case isBusy && float64(p.faults-old.faults) > busyFaultsPerSecond*elapsed.Seconds():
			raise(Working) // Native code that only waits touches no new memory.
		case len(old.threads) == 0:
			raise(Unclear)
		default:
			pythonCPU += p.ownCPU
			raise(p.judgeThreads(old, elapsed))
			main, was := p.threads[0], old.threads[0]
			isMainActive := main.hasRunSince(was) && !main.isPolling() && (slices.Contains(ranks, p) || p.isHelper())
			if isBusy || isMainActive {
				look.Active++
				look.IsComputing = look.IsComputing || !isMainActive || p.nativeState != old.nativeState
			}
		}
	}
	if float64(bytes) > busyBytesPerSecond*elapsed.Seconds() {
		raise(Working)
	}
	// The program that has computed most is the one that trains.
	if len(ranks) == 0 || otherCPU > pythonCPU || isAwaited {
		raise(Opaque)
	}
	// A server beside other programs may be a dashboard.
	isServer := func(p *process) bool { return p.threads[0].isServing() }
	if slices.ContainsFunc(ranks, isServer) {
		raise(Unclear)
		if !slices.ContainsFunc(ranks, func(p *process) bool { return !isServer(p) }) {
			raise(Working)
		}
	}
	if slices.ContainsFunc(ranks, (*process).isSleeping) {
		raise(Sleeping)
	}
	look.IsServer = slices.ContainsFunc(ranks, (*process).mayServeInThread)
	if look.Verdict != Working {
		look.Ranks = now.describe(ranks)
	}
	return look
}

// isBusy also counts what wants a core and gets none, on a crowded machine.
func isBusy(cpu, elapsed time.Duration, state, stateBefore byte) bool {
	return cpu.Seconds() > busyShare*elapsed.Seconds() || state == 'R' && stateBefore == 'R'
}

// judgeThreads lets a background thread count only if it is busy or the main thread may be waiting for it. So one
// that keeps logging does not hide a hang.
func (p *process) judgeThreads(old *process, elapsed time.Duration) Verdict {
	verdict := Waiting
	for i, t := range p.threads {
		was := old.find(t.ID)
		hasMoved := t.hasRunSince(was) && (!slices.Equal(t.Frames, was.Frames) || t.bytes != was.bytes)
		switch {
		case t.isDebugged(), hasMoved && isBusy(t.cpu-was.cpu, elapsed, t.state, was.state):
			return Working
		case i == 0:
			verdict = t.judgeMain(was, hasMoved)
		case hasMoved && !t.isPolling() && p.threads[0].isPolling():
			return Working
		}
	}
	return verdict
}

func (t thread) judgeMain(was thread, hasMoved bool) Verdict {
	caller, _ := t.innermost()
	hasRun := t.hasRunSince(was)
	switch {
	case hasRun && !slices.Equal(ownFrames(t.Frames), ownFrames(was.Frames)):
		return Working
	case !t.isPolling() && (hasMoved || hasRun && t.waitsIn(socketPattern)):
		return Working
	case t.state == 'D' || t.bytes != was.bytes:
		return Unclear // A slow disk looks like a dead one.
	case t.isPolling() && isOwn(caller) && (hasRun || t.sleepsFor > 0 && t.sleepsFor <= shortSleep):
		return Unclear
	}
	return Waiting
}

func ownFrames(frames []pystack.Frame) []pystack.Frame {
	return slices.DeleteFunc(slices.Clone(frames), func(frame pystack.Frame) bool { return !isOwn(frame) })
}

func (t thread) hasRunSince(was thread) bool {
	return t.state == 'R' || t.switches != was.switches || t.cpu != was.cpu
}

// isPolling reports whether the thread has been dozing lately, because a sample can also catch a polling loop awake.
func (t thread) isPolling() bool { return t.dozing&0b111 != 0 }

// waitsForProgram reports whether the process waits for a child, which is no Python if the process counts as a rank.
func (p *process) waitsForProgram() bool {
	return p.threads[0].call == unix.SYS_WAIT4 || p.threads[0].waitsIn(subprocessPattern)
}

// isSleeping reports whether the main thread is in a sleep that will end. torch sleeps only between its looks at
// another rank or at a lock, and a queue's or a lock's timeout is no sleep.
func (p *process) isSleeping() bool {
	main := p.threads[0]
	caller, _ := main.innermost()
	return main.sleepsFor > 0 && main.sleepsFor <= longestSleep && !isInTorch(caller)
}

// mayServeInThread reports whether the main thread may only keep the process alive for one that waits for requests.
func (p *process) mayServeInThread() bool {
	main := p.threads[0]
	return main.isDozing() && !slices.ContainsFunc(main.calls(), isInTorch) && slices.ContainsFunc(p.threads, thread.isServing)
}
