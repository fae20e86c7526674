package container

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"dekuper.io/agent/internal/cleanup"
	"dekuper.io/agent/internal/exits"
	"dekuper.io/agent/internal/hang"
	"dekuper.io/agent/internal/incidents"
	"dekuper.io/agent/internal/intercept"
	"dekuper.io/agent/internal/net/mesh"
	"dekuper.io/agent/internal/net/redirect"
	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/sessions/frames"
	"dekuper.io/agent/internal/userland"
	"dekuper.io/agent/internal/userland/pyhooks"
	"dekuper.io/agent/internal/userland/stats"
)

// The file in which the kernel counts out-of-memory kills: with version 2 of cgroups, with version 1, and where neither is visible.
var memoryEvents = []string{"/sys/fs/cgroup/memory.events", "/sys/fs/cgroup/memory/memory.oom_control", os.DevNull}

// first is the first process of the container. It also reaps the orphans there.
type first struct {
	root     paths.Root
	disk     *stats.DiskMeter
	ends     chan struct{} // Closes when the kubelet ends the container.
	log      *os.File      // The pipe for the output of the task's own commands. The helper holds its other end, so that the last output is not lost.
	commands sync.WaitGroup
	lock     sync.Mutex
	running  map[int]chan syscall.WaitStatus // By process.
	pauses   pauses
	// These start commands, without and with Order.Redirect.
	direct, redirect func() (*intercept.Starter, error)
	// writtenBefore is unsaved.WrittenBytes at the start of the newest attempt.
	writtenBefore atomic.Int64
	// isEvicted: the kubelet has signalled this container or the helper's.
	isEvicted atomic.Bool
	// taskEnding belongs to the newest attempt's command.
	taskEnding atomic.Pointer[ending]
	shm        incidents.SharedMemory
	baseline   *cleanup.Baseline
	progress   hang.Watch
	exits      *exits.Watch
	startedAt  time.Time
}

// Run starts commands for the helper until the kubelet ends the container. It returns the container's exit code.
func Run(root paths.Root) (int, error) {
	if isUnconfined() {
		if err := adoptOrphans(); err != nil {
			return 1, err
		}
		defer killDescendants()
		memoryEvents = []string{os.DevNull} // The machine's own counter says nothing about the task.
	} else if os.Getpid() != 1 {
		return 1, errors.New("`agent run` must be the first process of its container: it kills all others")
	}
	userland.MoveIn(string(root), root.Input())
	pyhooks.WritePathFiles(root.Agent())
	signals := make(chan os.Signal, 64)
	signal.Notify(signals, syscall.SIGCHLD, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT,
		syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2)
	ends, err := exits.NewWatch(lineageOf)
	if err != nil {
		return 1, err
	}
	disk := stats.NewDiskMeter(string(root), append(root.Saved(), root.Temporary())...)
	f := &first{root: root, disk: disk, exits: ends, ends: make(chan struct{}), running: map[int]chan syscall.WaitStatus{}}
	f.startedAt, f.baseline = time.Now(), baselineOf(root)
	go f.shm.Watch(root.SharedMemory())
	f.direct = sync.OnceValues(func() (*intercept.Starter, error) { return intercept.New(intercept.WaitForLeases()...) })
	f.redirect = sync.OnceValues(func() (*intercept.Starter, error) {
		return intercept.New(append(intercept.WaitForLeases(), redirect.Rule(mesh.Ask(root.MeshSocket())))...)
	})
	commands, helperGone, over := make(chan command), make(chan error, 1), make(chan struct{})
	go func() { helperGone <- f.follow(root.MainSocket(), commands) }()
	for {
		select {
		case err := <-helperGone:
			return 1, fmt.Errorf("lost the helper container: %w", err)
		case <-over:
			return exitTerminated, nil
		case command := <-commands:
			f.commands.Go(func() { f.serve(command) })
		case received := <-signals:
			switch received {
			case syscall.SIGCHLD:
				f.reap()
			case syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT: // The kubelet sends the image's own stop signal.
				if commands != nil {
					commands = nil // No other command may start now.
					f.isEvicted.Store(true)
					if signals := f.taskEnding.Load(); signals != nil {
						signals.isUrgent.Store(true)
					}
					close(f.ends)
					go func() {
						f.commands.Wait()
						close(over)
					}()
				}
			default:
				f.forward(received.(syscall.Signal))
			}
		}
	}
}

// command is what the helper wants to start.
type command struct {
	Order
	orders, streams *os.File // See the package's description.
}

// follow receives the commands that the helper starts. It returns when the helper has ended.
func (f *first) follow(socket string, commands chan<- command) error {
	conn, err := net.Dial("unix", socket)
	for ; err != nil; conn, err = net.Dial("unix", socket) { // The containers of a pod start in any order.
		time.Sleep(50 * time.Millisecond)
	}
	var memory *os.File
	for _, path := range memoryEvents {
		if memory, err = os.Open(path); err == nil {
			break
		}
	}
	output, log, err := os.Pipe()
	if err != nil {
		return err
	}
	log.Fd() // Makes it blocking, as programs expect.
	f.log = log
	err = sendFiles(conn.(*net.UnixConn), memory, output)
	closeAll(memory, output)
	if err == nil {
		err = privateLayoutOf(f.root).send(conn.(*net.UnixConn), f.root)
	}
	if err != nil {
		return err
	}
	for {
		files, err := receiveFiles(conn.(*net.UnixConn))
		if err != nil {
			return err
		}
		next := command{orders: files[0], streams: files[1]}
		if json.NewDecoder(next.orders).Decode(&next.Order) != nil {
			closeAll(files...)
			continue
		}
		if next.Question != "" {
			go f.answer(next)
			continue
		}
		if next.IsTask {
			killEverything() // Clears the container for the new attempt, before any other command of it starts.
		}
		commands <- next
	}
}

// serve runs one command, and reports how it ended, unless it died with the pod and the helper had not asked it to end.
func (f *first) serve(c command) {
	defer closeAll(c.orders, c.streams)
	told := make(chan struct{})
	go func() {
		rest, _ := io.ReadAll(c.orders) // Returns when the pipe closes.
		if strings.HasSuffix(string(rest), evictionNotice) {
			f.isEvicted.Store(true)
		}
		if signals := f.taskEnding.Load(); signals != nil && strings.HasSuffix(string(rest), lostPeerNotice) {
			signals.hasLostPeer.Store(true)
		}
		close(told)
	}()
	if c.IsUnframed {
		f.run(c.Order, [3]*os.File{c.streams, c.streams, nil}, told)
		return
	}
	answer := &frames.Writer{Out: c.streams}
	var exitCode int
	if c.IsTask {
		exitCode = f.runTask(c.Order, told)
	} else {
		exitCode = f.runBeside(c.Order, c.streams, answer, told)
	}
	if !f.isEvicted.Load() || isClosed(told) {
		answer.End(exitCode)
	}
}

func isClosed(signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	default:
		return false
	}
}

// reap collects every process that has ended.
func (f *first) reap() {
	f.lock.Lock()
	defer f.lock.Unlock()
	for {
		var status syscall.WaitStatus
		process, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		if err == syscall.EINTR {
			continue
		}
		if err != nil || process == 0 {
			return
		}
		if ended, found := f.running[process]; found {
			ended <- status
			delete(f.running, process)
		}
	}
}

func (f *first) forward(signal syscall.Signal) {
	f.lock.Lock()
	defer f.lock.Unlock()
	for process := range f.running {
		syscall.Kill(-process, signal)
	}
}
