// Package task holds the task's command, as the helper container sees it: its attempts, its end and its log.
package task

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dekuper.io/agent/internal/container"
	"dekuper.io/agent/internal/incidents"
	"dekuper.io/agent/internal/inventory"
	"dekuper.io/agent/internal/net/proxy"
	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/protocol"
	"dekuper.io/agent/internal/sessions/frames"
)

// ErrNotStarted means that the worker does not run the attempt that a command belongs to.
var ErrNotStarted = errors.New("the attempt does not run at this worker")

const (
	// Grace period in seconds for a command beside the task's after its caller has gone.
	callerGoneGrace = 5

	// Workers begin an attempt within moments of each other.
	othersBeginWithin = 30 * time.Second
)

// Order is the body of `POST /start`.
type Order struct {
	container.Order
	Attempt    int
	RunSeconds int
	Workers    []string // IP addresses by rank; empty for a worker that is missing.
	Slots      int      // MPI processes for each worker.
	Secrets    []string // Names of the variables whose values are masked in the log.
	// HostPrefix replaces `worker` in the workers' names.
	HostPrefix string
	// StorageBytes is how much the container may write before the command is ended. 0: no limit.
	StorageBytes int64
	// GraceBytes is how much more it may write after that, to save its work, before it is killed. 0: no limit.
	GraceBytes int64
	// CacheBytes is the room for the caches beside the storage.
	CacheBytes int64
	// Round counts the runs in this pod. Each has a log of its own.
	Round int
	// Exclude has the patterns for the paths that snapshots leave out.
	Exclude []string
	// OwnVariables names the user's variables. It is nil unless several runs may share this pod's setup.
	OwnVariables []string
	// Uploaded lists the run's inputs. Call it only while holding Turn.
	Uploaded func() map[string]bool `json:"-"`
	// Notice is a line for the log, before the command's own.
	Notice string
	Hosts  string `json:"-"` // More lines for /etc/hosts.
}

// Attempts starts and ends the task's command, one attempt after the other.
type Attempts struct {
	root      paths.Root
	container *container.Container
	log       *Log
	setup     keptSetup
	mask      *Mask // Between the commands' output and the log.
	News      News
	Traffic   proxy.Traffic
	// Borrowed returns the bytes of files that take none of the task's storage. OnStart is called just before each attempt,
	// OnTerm just before its SIGTERM, and OnEnd before its end is reported.
	Borrowed func() int64
	OnStart  func(Order) error
	OnTerm   func()
	// OnWarn is called just before the task's own signal is sent ahead of the time limit.
	OnWarn func()
	// FindMissedInputs is called after a failure: see sealed.Restorer.RecallMissedInputs.
	FindMissedInputs func(output string) (paths []string, areRecalled bool)
	// HoldSetupFilesWithin is called with the free storage: see sealed.Restorer.HoldSetupFilesWithin.
	HoldSetupFilesWithin func(room int64) int64
	OnEnd                func()

	// ShellErrors reads the masked output.
	ShellErrors  *incidents.ShellErrors
	refusals     incidents.Refusals
	blockedExits blockedExits

	hasSaved, isCommitting atomic.Bool
	isInSetup              atomic.Bool
	hungAttempt            atomic.Int64 // The attempt that the daemon ends because it hangs.
	killsBefore            atomic.Int64 // The container's memory kills when the command began.
	outputBeganAt          atomic.Int64 // The log's size when the command began.
	commandBeganAt         atomic.Int64 // Unix nanoseconds.

	// Turn is held while files are opened or a command starts, because only one of these may happen at a time.
	Turn sync.Mutex

	lock    sync.Mutex // Guards the fields below.
	state   State
	order   Order // Of the newest attempt.
	command *container.Command
	told    string        // Why the command was told to end, "" if it was not.
	over    chan struct{} // Closes when the newest attempt has ended.
	limit   *time.Timer   // Ends the newest attempt at its time limit.
	warning *warning      // Sends its signal before that.
}

// NewAttempts begins with no attempt. The container writes to mask, and mask to log.
func NewAttempts(root paths.Root, main *container.Container, mask *Mask, log *Log) *Attempts {
	a := &Attempts{root: root, container: main, mask: mask, log: log, state: State{Phase: Waiting, AwaitsPolicy: mustAwaitPolicy()}}
	go func() {
		select {
		case <-main.Ready:
			a.identifyGPUs()
			if a.awaitPolicy() {
				a.becomeReady()
			}
		case <-main.Gone:
		}
		<-main.Gone
		a.change(func(state *State) {
			state.Ready = false
			if state.Phase == Waiting {
				state.Phase, state.Reason, state.EndedAt = Ended, killed, time.Now().UnixMilli()
			}
		})
	}()
	return a
}

// Now returns the state, and the order of the newest attempt.
func (a *Attempts) Now() (State, Order) {
	a.lock.Lock()
	defer a.lock.Unlock()
	state := a.state
	state.LogBytes, state.Protocol = a.log.size(), protocol.Number
	state.Sent, state.Received = a.Traffic.Sent.Load(), a.Traffic.Received.Load()
	state.HasSaved, state.IsCommitting = a.hasSaved.Load(), a.isCommitting.Load()
	state.IsInSetup = state.Phase == Running && a.isInSetup.Load()
	return state, a.order
}

// SetSaved changes State.HasSaved.
func (a *Attempts) SetSaved(value bool) { a.set(&a.hasSaved, value) }

// SetCommitting changes State.IsCommitting.
func (a *Attempts) SetCommitting(value bool) { a.set(&a.isCommitting, value) }

// SetInSetup changes State.IsInSetup.
func (a *Attempts) SetInSetup(value bool) { a.set(&a.isInSetup, value) }

func (a *Attempts) set(flag *atomic.Bool, value bool) {
	if flag.Swap(value) != value {
		a.News.tell()
	}
}

// KillLeftovers ends the programs that a command has left in the background.
func (a *Attempts) KillLeftovers() error { return a.container.Kill() }

func (a *Attempts) change(edit func(*State)) {
	a.lock.Lock()
	edit(&a.state)
	a.lock.Unlock()
	a.News.tell()
}

// Start starts an attempt, once the one before has ended. An attempt that was started never starts again.
func (a *Attempts) Start(ctx context.Context, order Order) error {
	select {
	case <-a.container.Ready:
	case <-a.container.Gone:
		return container.ErrGone
	case <-ctx.Done():
		return ctx.Err()
	}
	a.Turn.Lock()
	defer a.Turn.Unlock()
	state, before := a.Now()
	if state.AwaitsPolicy {
		return errAwaitsPolicy
	}
	if order.Attempt <= state.Attempt {
		return nil
	}
	if state.Phase == Running {
		a.end(Peer)
		a.container.Hurry()
		<-a.over
	}
	if err := writeHosts(a.root, order); err != nil {
		return err
	}
	if before.Attempt > 0 && before.Round != order.Round {
		a.log.clear()
	}
	for _, name := range order.Secrets {
		a.mask.Add(order.Env[name])
	}
	a.BeginCommand()
	order.IsTask = true
	if err := a.OnStart(order); err != nil {
		return err
	}
	a.setup.begin(order, a.root.Input(), a.log)
	a.outputBeganAt.Store(a.log.size())
	command, err := a.container.Start(order.Order)
	if err != nil {
		return err
	}
	over := make(chan struct{})
	var limit *time.Timer
	warning := a.scheduleWarning(order)
	a.change(func(state *State) {
		limit = time.AfterFunc(time.Duration(order.RunSeconds)*time.Second, func() { a.end(TimeLimit) })
		a.limit, a.warning = limit, warning
		a.order, a.command, a.told, a.over = order, command, "", over
		*state = State{Phase: Running, Ready: state.Ready, GPUIDs: state.GPUIDs, Attempt: order.Attempt, Workers: present(order.Workers), StartedAt: time.Now().UnixMilli()}
	})
	go a.watchProgress(order.Attempt, over)
	if order.StorageBytes > 0 {
		go a.watchStorage(order, over)
	}
	go func() {
		defer close(over)
		defer limit.Stop()
		exitCode, err := command.Wait() // The last output arrives before the news of the end.
		wasWarned := warning.cancel()
		a.lock.Lock()
		if wasWarned {
			a.told = cmp.Or(a.told, TimeLimit)
		}
		told := a.told
		a.lock.Unlock()
		wasInterrupted := told != "" && a.container.WasInterrupted()
		endedAt := time.Now()
		a.setup.end(false)
		var leftovers incidents.List
		// A command that a signal has killed had no chance to dismiss its helpers, and the signal is the news.
		if told == "" && (exitCode <= exitSignals || exitCode > exitLastSignal) {
			leftovers = a.awaitLeftovers(exitCode, order)
		}
		killsBefore := int(a.killsBefore.Load())
		kills := a.container.MemoryKills() - killsBefore
		a.mask.Flush()
		notRun := a.linesNotRun()
		notRun.MarkUnhandled(a.root.Input(), strings.Join(order.Command, "\n"))
		missed, awaitsInputs := a.missedInputs(exitCode, told)
		notRun = append(notRun, missed...)
		causes := slices.Concat(a.crashes(exitCode, told), a.blockedExits.take(), a.failureIncidents(exitCode, told))
		a.logIncidents(kills, leftovers)
		torchFault := a.container.TorchFault(exitCode)
		if told == evicted {
			exitCode = cmp.Or(exitCode, exitTerm) // An evicted command has not succeeded, even if it exits with 0.
		}
		var installed *inventory.Inventory
		if told != evicted && told != Peer { // A restart must not wait for it.
			installed = a.container.Inventory(order.Order)
		}
		a.OnEnd()
		if told == DiskFull {
			a.container.ClearCaches() // The machine gets its space back before the files are copied.
		}
		a.change(func(state *State) {
			state.Phase, state.EndedAt, state.ExitCode = Ended, endedAt.UnixMilli(), &exitCode
			state.Reason = endReason(exitCode, err != nil, cmp.Or(told, torchFault), kills)
			state.WasInterrupted, state.AwaitsInputs, state.Inventory = wasInterrupted, awaitsInputs, installed
			state.Incidents = slices.Concat(memoryKills(kills), notRun, causes, leftovers)
		})
		if len(order.Workers) > 1 {
			go a.refreshIncidents(order.Attempt, killsBefore, kills, slices.Concat(notRun, causes), leftovers)
		}
	}()
	return nil
}

// StartBeside starts a command with the variables and limits of the task's own in the same attempt.
func (a *Attempts) StartBeside(
	ctx context.Context, attempt int, command []string, terminal *frames.Size, env map[string]string,
) (*container.Command, error) {
	return a.startBeside(ctx, attempt, container.Order{Command: command, Env: env, Terminal: terminal})
}

// StartUnframed does the same in the newest attempt, for a command whose stdin and stdout are its socket.
func (a *Attempts) StartUnframed(command []string) (*container.Command, error) {
	return a.startBeside(context.Background(), 0, container.Order{Command: command, IsUnframed: true})
}

func (a *Attempts) startBeside(ctx context.Context, attempt int, beside container.Order) (*container.Command, error) {
	order, err := a.orderOf(ctx, attempt)
	if err != nil {
		return nil, err
	}
	variables := maps.Clone(order.Env)
	maps.Copy(variables, beside.Env)
	beside.Env, beside.Processes, beside.GraceSeconds, beside.Redirect = variables, order.Processes, callerGoneGrace, order.Redirect
	return a.container.Start(beside)
}

// orderOf returns the order of an attempt, or of the newest for 0. It waits if the attempt has not begun at this worker yet.
func (a *Attempts) orderOf(ctx context.Context, attempt int) (Order, error) {
	ctx, cancel := context.WithTimeout(ctx, othersBeginWithin)
	defer cancel()
	for {
		changed := a.News.Wait()
		_, order := a.Now()
		if order.Attempt > 0 && (attempt == 0 || attempt == order.Attempt) {
			return order, nil
		}
		if attempt <= order.Attempt {
			return order, ErrNotStarted
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return order, ErrNotStarted
		}
	}
}

// Extend moves the time limit of the running attempt to extendedSeconds after the ordered one, but no further than
// mostSeconds from now. It does nothing once the command was told to end.
func (a *Attempts) Extend(extendedSeconds, mostSeconds int) {
	a.change(func(state *State) {
		if state.Phase != Running || a.told != "" || a.warning.wasHandled.Load() || !a.limit.Stop() {
			return
		}
		end := time.UnixMilli(state.StartedAt).Add(time.Duration(a.order.RunSeconds+extendedSeconds) * time.Second)
		left := min(time.Until(end), time.Duration(mostSeconds)*time.Second)
		a.limit.Reset(left)
		a.warning.reschedule(left)
		state.ExtendedSeconds = extendedSeconds
	})
}

// Stop ends the newest attempt. If one is about to start, it ends that one.
// With isUrgent, a save gets no more than the grace period, even if the command was told to end before.
func (a *Attempts) Stop(reason string, isUrgent bool) {
	a.Turn.Lock()
	defer a.Turn.Unlock()
	a.end(reason)
	if isUrgent {
		a.container.Hurry()
	}
}

// Evict ends the running command, because the kubelet ends the pod.
func (a *Attempts) Evict() { a.end(evicted) }

// end ends the command if it runs. The first reason counts.
func (a *Attempts) end(reason string) { a.endSaying(reason, "") }

// endSaying is end with a line for the log, which is there before the command has ended.
func (a *Attempts) endSaying(reason, line string) {
	a.lock.Lock()
	command, isFirst := a.command, a.state.Phase == Running && a.told == ""
	isHung := a.hungAttempt.Load() == int64(a.state.Attempt)
	if isFirst {
		a.told = reason
	}
	a.lock.Unlock()
	if isFirst {
		a.OnTerm()
		if line != "" {
			a.log.Write([]byte(line))
		}
		switch {
		case reason == evicted:
			command.Evict()
		case reason == Peer && isHung:
			a.container.Kill() // The restart goes back to the snapshot, so there is nothing to wait for.
		case reason == Peer || isHung:
			command.EndAfterLostPeer()
		default:
			command.End()
		}
	}
	if reason == DiskFull {
		a.container.Hurry()
	}
}
