// Package exits learns how the task's Python programs end, which their exit codes tell only their parents. It finds the
// crashes that a shell script has ignored, and the programs whose main script is over although they still run.
//
// Each interpreter connects when it starts: see userland/pyhooks/dekuper_exit_report.py. Its ancestors are read at that
// moment, because the shell that has started a background job may be gone by its end.
package exits

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"dekuper.io/agent/internal/userland/pyhooks"
)

const (
	maxReportBytes = 1024
	// maxFailures bounds the memory that a loop around a failing program can take.
	maxFailures = 256
	// lastWordsArriveWithin limits the wait for the report of a process that has exited.
	lastWordsArriveWithin = time.Second
	acceptRetryInterval   = 100 * time.Millisecond

	fatalPrefix = "Fatal Python error: "
)

// Process is a program of the task, as it was when it or one of its descendants connected.
type Process struct {
	PID   int
	Words []string
	// Name has the program and its script, but no other arguments.
	Name string
	Kind Kind
	// Script and ScriptText are set for a shell. Script is "" for `sh -c`.
	Script, ScriptText string
	// Folder is the working folder, and Environment has NUL-terminated variables.
	Folder, Environment string
}

// Kind says what a process does with its children's exit codes.
type Kind int

const (
	// Other is a program that we know nothing about.
	Other Kind = iota
	// Shell follows its script.
	Shell
	// Python decides by itself, and reports its own end.
	Python
	// Agent is `srun` or `dekuper-sbatch`.
	Agent
)

// End is how a program's main script has ended.
type End struct {
	// ExitCode is 0 after a fatal signal.
	ExitCode int
	// Error is the exception's type or the signal's description, and Place the innermost line of the task's own code.
	Error, Place string
	IsFatal      bool
	At           time.Time
}

// Exiting is a process whose main script is over.
type Exiting struct {
	Process
	End
}

// program is one connection.
type program struct {
	// lineage has the process first, and then its ancestors within the task.
	lineage   []Process
	startedAt time.Time
	end       *End
	// reported closes once the report has been read, or can no longer come.
	reported chan struct{}
}

// Watch receives the reports of one container.
type Watch struct {
	// Socket is the value for pyhooks.ExitVariable.
	Socket    string
	lineageOf func(pid int) []Process

	lock      sync.Mutex
	connected []*program
	failed    []*program
}

// NewWatch listens for as long as this process lives. lineageOf returns nil for a process that is not the task's.
func NewWatch(lineageOf func(pid int) []Process) (*Watch, error) {
	w := &Watch{Socket: "dekuper-exits-" + rand.Text(), lineageOf: lineageOf}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: "@" + w.Socket, Net: "unix"})
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			if conn, err := listener.AcceptUnix(); err == nil {
				go w.follow(conn)
			} else {
				time.Sleep(acceptRetryInterval)
			}
		}
	}()
	return w, nil
}

// Reset forgets the programs so far, for the next attempt.
func (w *Watch) Reset() {
	w.lock.Lock()
	defer w.lock.Unlock()
	w.connected, w.failed = nil, nil
}

func (w *Watch) follow(conn *net.UnixConn) {
	defer conn.Close()
	p := &program{lineage: w.lineageOf(peerOf(conn)), startedAt: time.Now(), reported: make(chan struct{})}
	if len(p.lineage) == 0 {
		return
	}
	w.lock.Lock()
	w.connected = append(w.connected, p)
	w.lock.Unlock()
	_, _ = conn.Write([]byte{'\n'})
	w.record(p, readEnd(conn))
	close(p.reported)
	_, _ = io.Copy(io.Discard, conn) // Returns when the process has exited.
	w.lock.Lock()
	defer w.lock.Unlock()
	w.connected = slices.DeleteFunc(w.connected, func(other *program) bool { return other == p })
}

func peerOf(conn *net.UnixConn) (pid int) {
	if socket, err := conn.SyscallConn(); err == nil {
		_ = socket.Control(func(descriptor uintptr) {
			if peer, err := unix.GetsockoptUcred(int(descriptor), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				pid = int(peer.Pid)
			}
		})
	}
	return pid
}

// readEnd returns nil for a process that was killed, or has become another program.
func readEnd(conn io.Reader) *End {
	line, _ := bufio.NewReader(io.LimitReader(conn, maxReportBytes)).ReadString('\n')
	line = strings.TrimSuffix(line, "\n")
	if signal, isFatal := strings.CutPrefix(line, fatalPrefix); isFatal {
		return &End{Error: signal, IsFatal: true, At: time.Now()}
	}
	fields := strings.Split(line, "\t")
	if len(fields) != 4 || fields[0] != "exit" {
		return nil
	}
	exitCode, _ := strconv.Atoi(fields[1])
	return &End{ExitCode: exitCode, Error: fields[2], Place: fields[3], At: time.Now()}
}

func (w *Watch) record(p *program, end *End) {
	w.lock.Lock()
	defer w.lock.Unlock()
	if end == nil || !slices.Contains(w.connected, p) {
		return
	}
	if p.end = end; end.IsFatal || end.ExitCode != 0 {
		// The first failures and the latest stay, so that a probe in a loop hides no later crash.
		if w.failed = append(w.failed, p); len(w.failed) > maxFailures {
			w.failed = slices.Delete(w.failed, maxFailures/2, maxFailures/2+1)
		}
	} else {
		w.failed = slices.DeleteFunc(w.failed, p.isRetryOf)
	}
}

// Exiting returns the processes whose main script is over.
func (w *Watch) Exiting() (found []Exiting) {
	w.lock.Lock()
	defer w.lock.Unlock()
	for _, p := range w.connected {
		if p.end != nil && !p.end.IsFatal {
			found = append(found, Exiting{p.lineage[0], *p.end})
		}
	}
	return found
}

// failures returns the programs that have failed, in the order of their ends.
func (w *Watch) failures() []*program {
	w.lock.Lock()
	connected := slices.Clone(w.connected)
	w.lock.Unlock()
	deadline := time.Now().Add(lastWordsArriveWithin)
	for _, p := range connected {
		if unix.Kill(p.lineage[0].PID, 0) != nil {
			select {
			case <-p.reported:
			case <-time.After(time.Until(deadline)):
			}
		}
	}
	w.lock.Lock()
	defer w.lock.Unlock()
	return slices.Clone(w.failed)
}

// Join makes one of the agent's own commands report like a Python program. Call the result with its exit code.
func Join() (report func(exitCode int)) {
	conn, err := net.Dial("unix", "@"+os.Getenv(pyhooks.ExitVariable))
	if err != nil {
		return func(int) {}
	}
	_, _ = conn.Read(make([]byte, 1))
	return func(exitCode int) {
		fmt.Fprintf(conn, "exit\t%d\t\t\n", exitCode)
		conn.Close()
	}
}
