package container

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// torchrunSuspendDelay is how long torchrun may run after SIGINT before it would soon kill its workers. It is
	// not suspended earlier, because it hosts their rendezvous store.
	torchrunSuspendDelay = torchrunKillDelay - 3*time.Second
	// A command is overdue once half of its grace period, or maxPatience, has passed, and it has written nothing
	// for overdueQuietPeriod.
	maxPatience        = time.Minute
	overdueQuietPeriod = 5 * time.Second
	// drainDelay lets a filter such as `tee` pass on its last input, and a worker notice that its parent has exited.
	drainDelay         = time.Second
	saveNoticeInterval = time.Minute
	// warnTimeout is generous, because without the answer an exit with code 0 would count as a success.
	warnTimeout = 5 * time.Minute
)

// Signal is the signal on which a task saves its work, if the task has chosen one.
type Signal struct {
	// Name is a name such as "SIGUSR1".
	Name string
	// LeadSeconds is how long before the time limit the signal is sent.
	LeadSeconds int
	// IsForBatchShell leaves it to a Slurm script to pass the signal on to its tasks.
	IsForBatchShell bool
}

// ending ends one command. It sends the signals that signal_plan.go decides on, and waits for their effect.
type ending struct {
	group int
	// The command has grace to exit, and saveLimit while it writes a save, unless isUrgent is set.
	grace, saveLimit time.Duration
	isUrgent         atomic.Bool
	chosen           Signal
	log              io.Writer
	// pauses keeps a snapshot from stopping or continuing processes while it is locked.
	pauses sync.Locker
	// hasCutSave is true if the command was killed while it was writing a save, or had stalled in one.
	hasCutSave atomic.Bool
	// hasLostPeer is true if the command ends because another worker has failed.
	hasLostPeer atomic.Bool

	lock sync.Mutex // lock guards the fields below.
	// waiting has the deliveries that wait for other processes.
	waiting []*waitingDelivery
	// receivers has the processes that handle the chosen signal, once it was sent at chosenSentAt.
	receivers    []*observed
	chosenSentAt time.Time
	// hasInterrupted is true once a process has been sent SIGINT.
	hasInterrupted bool
	// startedAt is when the grace period began, and signalledAt when the usual signals were sent.
	startedAt, signalledAt time.Time
	saving                 stallDetector
	save                   SaveWatch
	// announcedAt is when the log last said that the command is saving.
	announcedAt time.Time
	// blocked is nil unless a peer is lost. Otherwise a long call may still return within the grace period.
	blocked *blockedWatch
}

type waitingDelivery struct {
	delivery
	clearedAt time.Time
}

func newEnding(group int, order Order, log io.Writer, pauses sync.Locker) *ending {
	e := &ending{group: group, grace: time.Duration(order.GraceSeconds) * time.Second, chosen: order.Signal, log: log, pauses: pauses}
	e.saveLimit = max(e.grace, time.Duration(order.SaveSeconds)*time.Second)
	e.saving.readCounters = countAllWrites
	e.save = SaveWatch{read: func() writeCounters { return countWritesOf(group) }, pause: min(2*e.grace, saveStallTimeout)}
	if !order.IsTask {
		e.log = io.Discard
	}
	if !order.IsTask || !hasOwnProc() {
		e.chosen = Signal{Name: "SIGTERM"}
	}
	return e
}

// end signals the command, and waits for its process group to exit. It stops waiting when the grace period is
// over and no save is under way (see SaveWatch), or when the processes have stopped writing (see stallDetector).
func (e *ending) end() {
	e.lock.Lock()
	defer e.lock.Unlock()
	defer e.announceKill()
	e.startedAt = time.Now()
	e.save.IsSaving(e.startedAt)
	if e.chosen.Name == "SIGTERM" {
		e.terminate([]int{e.group})
		return
	}
	if len(e.receivers) > 0 || e.sendChosen() {
		e.awaitReceivers()
	}
	e.signalledAt = time.Now()
	all, groups := e.observeCommand()
	if !slices.ContainsFunc(planFor(all, groups), isSpecial) {
		e.terminate(groups)
		return
	}
	var launchers, workers []*observed
	e.whileStopped(func(all []*observed, groups []int) []delivery {
		plan := planFor(all, groups)
		if e.hasLostPeer.Load() {
			e.blocked = newBlockedWatch(plan, all)
		}
		for _, next := range plan {
			if own := workersOf(next.to, all); len(own) > 0 && next.signal == syscall.SIGINT && e.saveLimit > torchrunKillDelay {
				launchers, workers = append(launchers, next.to), append(workers, own...)
			}
		}
		return plan
	})
	e.waitWhile(func() bool { return anyIsRunning(workers) && time.Since(e.signalledAt) < torchrunSuspendDelay })
	for _, launcher := range launchers {
		_ = syscall.Kill(launcher.pid, syscall.SIGSTOP)
		e.waiting = append(e.waiting, &waitingDelivery{to: launcher, after: workers, suspends: true})
	}
	e.waitWhile(func() bool { return slices.ContainsFunc(groups, groupExists) })
}

// announceKill tells the log why the processes that are left will be killed.
func (e *ending) announceKill() {
	if !groupExists(e.group) {
		return
	}
	isWriting := e.save.isWriting(time.Now())
	e.hasCutSave.Store(isWriting || e.save.hasFallenSilent())
	switch {
	case isWriting:
		fmt.Fprintf(e.log, "dekuper: killing the command while it is still writing, after %.0fs\n", time.Since(e.startedAt).Seconds())
	case time.Since(e.startedAt) >= e.grace:
		fmt.Fprintf(e.log, "dekuper: killing the command: its grace of %.0fs is over\n", e.grace.Seconds())
	case e.saving.hasStalled():
		fmt.Fprintf(e.log, "dekuper: killing the command: it has saved nothing for %.0fm\n", saveStallTimeout.Minutes())
	}
}

// awaitReceivers waits for the save on the chosen signal. A program may go on after it, as Lightning does on
// SIGUSR1. If any process handles SIGTERM, the last quarter of the grace period is left for that.
func (e *ending) awaitReceivers() {
	all, _ := e.observeCommand()
	limit := e.grace
	if slices.ContainsFunc(all, func(p *observed) bool { return !p.isFork && p.wants(syscall.SIGTERM) }) {
		limit -= e.grace / 4
	}
	e.waitWhile(func() bool {
		return anyIsRunning(e.receivers) && !e.isOverdue(e.chosenSentAt) && (time.Since(e.startedAt) < limit || e.isSaving())
	})
}

// planFor returns the deliveries for the processes in these groups. torchrun would pass SIGTERM on to its workers'
// whole groups, and kill them after torchrunKillDelay. So they get a plan of their own, and torchrun waits for them.
func planFor(all []*observed, groups []int) []delivery {
	members := filter(all, func(p *observed) bool { return slices.Contains(groups, p.groupID) })
	plan := planEnding(members, func(p *observed) []*observed { return workersOf(p, all) })
	var workerGroups []int
	for i, next := range plan {
		if next.signal == syscall.SIGTERM {
			for _, worker := range workersOf(next.to, all) {
				plan[i].after, workerGroups = append(plan[i].after, worker), append(workerGroups, worker.pid)
			}
		}
	}
	if len(workerGroups) == 0 {
		return plan
	}
	return append(plan, planFor(all, workerGroups)...)
}

func isSpecial(next delivery) bool { return next.signal != syscall.SIGTERM || len(next.after) > 0 }

func groupExists(group int) bool { return syscall.Kill(-group, 0) == nil }

// workersOf returns the workers of a torchrun. Each leads its own process group.
func workersOf(launcher *observed, all []*observed) []*observed {
	if !launcher.isTorchrun() {
		return nil
	}
	return filter(all, func(p *observed) bool { return p.parentPID == launcher.pid && p.groupID == p.pid })
}

// terminate sends SIGTERM to whole process groups.
func (e *ending) terminate(groups []int) {
	e.terminateWorkers()
	for _, group := range groups {
		_ = syscall.Kill(-group, syscall.SIGTERM)
	}
	e.releaseSuspended()
	e.waitWhile(func() bool { return slices.ContainsFunc(groups, groupExists) })
}

// terminateWorkers ends torchrun's workers before torchrun, which would cut short a grace period longer than
// torchrunKillDelay.
func (e *ending) terminateWorkers() {
	if e.saveLimit <= torchrunKillDelay {
		return
	}
	all, groups := e.observeCommand()
	var workers []*observed
	for _, p := range filter(all, func(p *observed) bool { return slices.Contains(groups, p.groupID) }) {
		workers = append(workers, workersOf(p, all)...)
	}
	for _, worker := range workers {
		_ = syscall.Kill(-worker.pid, syscall.SIGTERM)
	}
	e.waitWhile(func() bool { return anyIsRunning(workers) })
}

// releaseSuspended ends the shells that the chosen signal has suspended.
func (e *ending) releaseSuspended() {
	for _, next := range e.waiting {
		next.send()
	}
	e.waiting = nil
}

// observeCommand returns the command's processes in any group, and the groups that get its signals. Beside its own,
// these are the groups that a shell's commands have made for themselves, as `timeout` does.
func (e *ending) observeCommand() (all []*observed, groups []int) {
	groups = []int{e.group}
	isInSession := func(p *observed) bool { return p.groupID == e.group || p.sessionID == e.group }
	all = filter(observe(descendants()), func(p *observed) bool {
		return isInSession(p) || slices.ContainsFunc(p.ancestors(), isInSession)
	})
	for _, p := range all {
		isJob := p.groupID == p.pid && p.sessionID == e.group && p.parent != nil && p.parent.isShell()
		if isJob && slices.Contains(groups, p.parent.groupID) {
			groups = append(groups, p.pid)
		}
	}
	return all, groups
}

// whileStopped makes and begins a plan while the command's groups are stopped, so that no process forks or sees
// another one die before it has its own signal.
//
// When a job's shell dies, the kernel sends SIGHUP to the job's group if any of its members is stopped. So a job is
// never suspended, and it continues before its shell is signalled: a process that has yet to act on its SIGSTOP dies
// of SIGTERM at once.
func (e *ending) whileStopped(decide func(all []*observed, groups []int) []delivery) {
	e.pauses.Lock()
	defer e.pauses.Unlock()
	all, groups := e.observeCommand()
	staysStopped := map[int]bool{}
	for _, p := range all {
		staysStopped[p.pid] = hasStopped(p.pid) // A snapshot may have paused it.
	}
	// The new plan takes over the shells that the chosen signal has suspended.
	e.waiting = slices.DeleteFunc(e.waiting, func(next *waitingDelivery) bool {
		staysStopped[next.to.pid] = false
		return slices.Contains(groups, next.to.groupID)
	})
	for _, group := range groups {
		_ = syscall.Kill(-group, syscall.SIGSTOP)
	}
	all, _ = e.observeCommand()
	due := map[int][]delivery{} // By group.
	for _, next := range decide(all, groups) {
		e.hasInterrupted = e.hasInterrupted || next.signal == syscall.SIGINT
		if next.suspends && !slices.Contains(groups[1:], next.to.groupID) {
			staysStopped[next.to.pid] = true
			_ = syscall.Kill(next.to.pid, syscall.SIGSTOP)
		}
		switch {
		case len(next.after) > 0:
			e.waiting = append(e.waiting, &waitingDelivery{delivery: next})
		case slices.Contains(groups, next.to.groupID):
			due[next.to.groupID] = append(due[next.to.groupID], next)
		default:
			_ = syscall.Kill(next.to.pid, next.signal)
		}
	}
	stopped := listProcesses()
	for _, group := range slices.Backward(groups) {
		for _, next := range due[group] {
			_ = syscall.Kill(next.to.pid, next.signal)
		}
		for _, proc := range stopped {
			if proc.groupID == group && !staysStopped[proc.pid] {
				_ = syscall.Kill(proc.pid, syscall.SIGCONT)
			}
		}
	}
}

// sendChosen sends the task's own signal, if it has one, and reports whether any process handles it.
func (e *ending) sendChosen() bool {
	signal := unix.SignalNum(e.chosen.Name)
	if signal == 0 || !hasOwnProc() {
		return false
	}
	e.whileStopped(func(all []*observed, _ []int) (plan []delivery) {
		plan, e.receivers = planChosen(all, signal, e.chosen.IsForBatchShell)
		return plan
	})
	e.chosenSentAt = time.Now()
	return len(e.receivers) > 0
}

// warn sends the task's own signal ahead of its time limit, and reports whether any process handles it.
func (e *ending) warn() bool {
	e.lock.Lock()
	defer e.lock.Unlock()
	if !e.startedAt.IsZero() || !e.sendChosen() {
		return false
	}
	go func() {
		for isWaiting := true; isWaiting; time.Sleep(groupCheck) {
			e.lock.Lock()
			if isWaiting = e.startedAt.IsZero() && len(e.waiting) > 0; isWaiting {
				e.deliverDue()
			}
			e.lock.Unlock()
		}
	}()
	return true
}

// history tells what the command has been sent.
func (e *ending) history() (hasSentChosen, hasInterrupted bool) {
	e.lock.Lock()
	defer e.lock.Unlock()
	return len(e.receivers) > 0, e.hasInterrupted
}

// exitCodeOf reports death by the agent's SIGINT like death by its SIGTERM, which daemons and clients know as the
// effect of a stop. A killed save counts even if the shell above it had exited before.
func (e *ending) exitCodeOf(status syscall.WaitStatus) int {
	if e.hasCutSave.Load() {
		return exitKilled
	}
	exitCode := exitCodeOf(status)
	if _, hasInterrupted := e.history(); hasInterrupted && exitCode == 128+int(syscall.SIGINT) {
		return exitTerminated
	}
	return exitCode
}

func (e *ending) waitWhile(condition func() bool) {
	for !e.saving.hasStalled() && condition() && (e.isSaving() || time.Since(e.startedAt) < e.grace) {
		e.announceSave()
		e.deliverDue()
		e.terminateBlocked()
		time.Sleep(groupCheck)
	}
}

// isSaving reports whether the command is writing a save for which it still has time.
func (e *ending) isSaving() bool {
	return e.save.IsSaving(time.Now()) && !e.isUrgent.Load() && time.Since(e.startedAt) < e.saveLimit
}

// announceSave explains a long wait. It also shows progress to a client, which ends the billing of a silent provider.
func (e *ending) announceSave() {
	isLong := time.Since(e.startedAt) > min(e.grace, saveNoticeInterval)
	if isLong && time.Since(e.announcedAt) > saveNoticeInterval && e.isSaving() {
		e.announcedAt = time.Now()
		fmt.Fprintf(e.log, "dekuper: waiting for the command's save: %d MiB written\n", e.save.writtenMiB())
	}
}

// terminateBlocked ends the processes that wait for a lost peer, and so can never act on their SIGINT.
func (e *ending) terminateBlocked() {
	if e.blocked == nil {
		return
	}
	blocked := e.blocked.takeBlocked(e.saving.progressedAt, e.quietPeriod())
	if len(blocked) > 0 {
		fmt.Fprint(e.log, blockedNotice)
	}
	for _, pid := range blocked {
		_ = syscall.Kill(pid, syscall.SIGTERM)
	}
}

func (e *ending) quietPeriod() time.Duration { return min(e.grace/4, overdueQuietPeriod) }

// isOverdue reports whether the processes that were signalled at this time seem to have gone on with their work.
func (e *ending) isOverdue(signalledAt time.Time) bool {
	return time.Since(signalledAt) > min(e.grace/2, maxPatience) && time.Since(e.saving.progressedAt) > e.quietPeriod()
}

func (e *ending) deliverDue() {
	e.waiting = slices.DeleteFunc(e.waiting, func(next *waitingDelivery) bool {
		if anyIsRunning(next.after) && !(next.mayGiveUp && e.isOverdue(e.signalledAt)) {
			return false
		}
		if next.clearedAt.IsZero() {
			next.clearedAt = time.Now()
		}
		if !next.suspends && time.Since(next.clearedAt) < drainDelay {
			return false
		}
		next.send()
		return true
	})
}

func (d delivery) send() {
	_ = syscall.Kill(d.to.pid, d.signal)
	_ = syscall.Kill(d.to.pid, syscall.SIGCONT)
}

// Warn sends the task's own signal ahead of its time limit, and reports whether any process handles it.
func (c *Container) Warn() (isHandled bool) {
	_ = c.query(queryWarn, warnTimeout, &isHandled) // A container that has ended has no handlers.
	return isHandled
}

// WasInterrupted reports whether the task's last command was sent SIGINT.
func (c *Container) WasInterrupted() (wasInterrupted bool) {
	_ = c.query(queryInterrupted, queryTimeout, &wasInterrupted)
	return wasInterrupted
}

// WasKilledSaving reports whether the task's last command was killed before it had finished with a save.
func (c *Container) WasKilledSaving() (wasKilled bool) {
	_ = c.query(queryKilledSaving, queryTimeout, &wasKilled)
	return wasKilled
}
