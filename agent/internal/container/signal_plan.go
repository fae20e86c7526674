package container

import (
	"slices"
	"strings"
	"syscall"
)

// This file decides which process of a command gets which signal, and when. It guarantees that every process that
// can save its work gets one signal that it handles, that nothing disturbs its save, and that no further command
// starts afterwards. The rules are what that takes for the programs that people put around a training script.

// delivery is the signal for one process.
type delivery struct {
	to     *observed
	signal syscall.Signal
	// after has the processes that must exit before the signal takes effect.
	after []*observed
	// suspends keeps the process stopped until then, so that it cannot react to their exit.
	suspends bool
	// mayGiveUp ends that wait early if nothing is being saved. See ending.isOverdue.
	mayGiveUp bool
}

// role says how a process takes part in the end of its command.
type role int

const (
	// terminated processes die of SIGTERM, or ignore it.
	terminated role = iota
	// handlesTerm processes get SIGTERM.
	handlesTerm
	// interrupted processes get SIGINT, because they handle it but not SIGTERM. That includes every plain Python
	// script. Their children without any handler get it too, as from Ctrl-C.
	interrupted
	// watchedWorker is the role of a DataLoader's workers. They catch SIGTERM only to die of it, upon which their
	// parent's SIGCHLD handler raises an exception in the middle of its save.
	watchedWorker
)

func (r role) isSaving() bool { return r == handlesTerm || r == interrupted }

// planEnding returns the deliveries that end a command. members has its processes, parents first, and workersOf
// returns the workers of a torchrun among them.
func planEnding(members []*observed, workersOf func(*observed) []*observed) (plan []delivery) {
	roles := map[*observed]role{}
	for _, p := range members {
		roles[p] = roleOf(p, roles, workersOf(p))
	}
	isSaving := func(p *observed) bool { return roles[p].isSaving() }
	for _, p := range members {
		next := delivery{to: p, signal: syscall.SIGTERM}
		switch roles[p] {
		case interrupted:
			// A launcher that is interrupted may kill its child, as subprocess.run does, so the child goes first.
			next.signal = syscall.SIGINT
			if !p.isShell() && len(workersOf(p)) == 0 {
				next.after = filter(members, func(child *observed) bool {
					return isSaving(child) && isLaunchedBy(child, p, roles[child])
				})
			}
			next.suspends = len(next.after) > 0
		case handlesTerm:
			// A wrapper such as `uv run` or `timeout` would pass SIGTERM on to the process that is saving.
			if !p.isAgent() {
				next.after = filter(members, func(child *observed) bool {
					return child.isBelow(p) && (roles[child] == interrupted || roles[child] == handlesTerm && isWrappedBy(child, p))
				})
			}
			next.suspends = len(next.after) > 0
		case watchedWorker:
			next.after = filter(p.ancestors(), isSaving)[:1]
		case terminated:
			if p.isShell() {
				break // It must not live to see its command succeed.
			}
			owners := filter(p.ancestors(), func(parent *observed) bool { return roles[parent] == interrupted })
			if next.after = writersTo(p, members, isSaving); len(next.after) == 0 && len(owners) > 0 && !p.defersTerm() {
				plan = append(plan, delivery{to: p, signal: syscall.SIGINT})
				next.after = owners[:1]
			}
		}
		// A handler for SIGINT may be Python's default, whose exception the script can swallow. One for SIGTERM is meant.
		next.mayGiveUp = next.suspends && !slices.ContainsFunc(next.after, func(child *observed) bool { return roles[child] == handlesTerm })
		plan = append(plan, next)
	}
	return plan
}

// roleOf needs the roles of the process's ancestors.
func roleOf(p *observed, roles map[*observed]role, workers []*observed) role {
	isInterruptible := func(p *observed) bool {
		return !p.catches(syscall.SIGTERM) && !p.defersTerm() && p.wants(syscall.SIGINT)
	}
	hasParent := func(test func(*observed) bool) bool {
		return !p.isShell() && slices.ContainsFunc(p.ancestors(), func(parent *observed) bool {
			return parent.executable == p.executable && test(parent)
		})
	}
	switch {
	case len(workers) > 0 && len(filter(workers, isInterruptible)) == len(workers):
		return interrupted // torchrun passes the signal that it gets on to its workers, and waits for all of them.
	case isInterruptible(p):
		// A program that handles SIGTERM, as Lightning does, expects its own subprocesses to get that signal too.
		if hasParent(func(parent *observed) bool { return roles[parent] == handlesTerm }) {
			return terminated
		}
		return interrupted
	case !p.catches(syscall.SIGTERM):
		return terminated
	case hasParent(func(parent *observed) bool {
		// Lightning's other ranks are also children that handle SIGTERM, but they are no forks.
		return parent.catches(syscall.SIGCHLD) && (roles[parent] == interrupted || roles[parent] == handlesTerm && p.isFork)
	}):
		return watchedWorker
	}
	return handlesTerm
}

// isLaunchedBy tells a program that parent has started from a mere helper, which cannot end without its parent:
// a fork, or a process that reads what the parent feeds it.
func isLaunchedBy(child, parent *observed, childRole role) bool {
	isFed := strings.HasPrefix(child.streams[0], "pipe:") && child.streams[0] != parent.streams[0]
	return child.isBelow(parent) && !isFed && (!child.isFork || childRole == handlesTerm)
}

// isWrappedBy tells whether parent only runs child. A shell's trap is the user's own, so it is delayed only for
// torchrun, which would kill its workers.
func isWrappedBy(child, parent *observed) bool {
	return !parent.isPython() && child.isPython() && isLaunchedBy(child, parent, handlesTerm) && (!parent.isShell() || child.isTorchrun())
}

// writersTo returns the saving processes whose output passes through reader, and the filters in between. If `tee`
// died first, their next line of output would raise an error.
func writersTo(reader *observed, members []*observed, isSaving func(*observed) bool) []*observed {
	upstream := []*observed{reader}
	for i := 0; i < len(upstream); i++ {
		upstream = append(upstream, filter(members, func(writer *observed) bool {
			return upstream[i].readsFrom(writer) && !slices.Contains(upstream, writer)
		})...)
	}
	if !slices.ContainsFunc(upstream, isSaving) {
		return nil
	}
	return upstream[1:]
}

// planChosen returns the deliveries of a signal that the task has chosen, and the processes that will save on it.
// all has the command's processes in any group, parents first. Those without a handler get nothing, because they
// would die of it.
func planChosen(all []*observed, signal syscall.Signal, isForBatchShell bool) (plan []delivery, receivers []*observed) {
	for _, p := range all {
		isBatchShell := isForBatchShell && p.isShell() && p.parent != nil && p.parent.isAgent() && !p.isSlurmTask()
		// A fork has only inherited its handler, and a trap or a wrapper passes the signal on by itself.
		isCovered := slices.ContainsFunc(receivers, func(other *observed) bool {
			return p.isBelow(other) && (p.isFork || other.isShell() || other.isTorchrun() || other.executable != p.executable)
		})
		if isCovered || !p.wants(signal) && !(isBatchShell && p.catches(signal)) {
			continue
		}
		receivers = append(receivers, p)
		if !isForBatchShell || !p.isSlurmTask() {
			plan = append(plan, delivery{to: p, signal: signal})
		}
	}
	if len(receivers) == 0 {
		return nil, nil
	}
	// srun stands for its tasks, which are not its descendants.
	savers := append(filter(all, func(p *observed) bool { return p.isAgent() && !p.isSlurmTask() }), receivers...)
	for _, shell := range filter(all, (*observed).isShell) {
		if slices.ContainsFunc(receivers, func(p *observed) bool { return p == shell || shell.isBelow(p) }) {
			continue
		}
		awaited := filter(all, func(child *observed) bool {
			return child.parent == shell && slices.ContainsFunc(savers, func(p *observed) bool { return p == child || p.isBelow(child) })
		})
		if len(awaited) > 0 {
			plan = append(plan, delivery{to: shell, signal: syscall.SIGTERM, after: awaited, suspends: true})
		}
	}
	return plan, receivers
}
