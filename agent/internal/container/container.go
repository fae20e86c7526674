// Package container starts commands in the task's container. `Run` is the first process there, and `Container` is how the helper
// reaches it.
//
// Each command has its own pipe and socket. The helper writes an Order to the pipe, and closes the pipe to
// stop the command, even if the command reads none of its input. The socket carries frames: a command's
// streams, and how it ended.
package container

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/sessions/frames"
	"dekuper.io/agent/internal/unsaved"
)

// ErrGone means that the task's container has ended.
var ErrGone = errors.New("the task's container has ended")

// One of these notices may follow an Order on its pipe.
const (
	evictionNotice = "evicted"
	lostPeerNotice = "peer"
)

// Order says which command to start, and how.
type Order struct {
	Command []string
	// IsTask marks the task's own command, whose output goes to the log. All other processes of the container are killed before it
	// starts, and again after it was told to end.
	IsTask bool
	Env    map[string]string // Added to the container's own.
	// IsStrict makes the shell scripts of Command and of the setup fail when one of their steps does.
	IsStrict bool
	// Processes is the maximum number of processes and threads of the command's user. 0: no limit.
	Processes int
	// GraceSeconds is the time from SIGTERM to SIGKILL.
	GraceSeconds int
	// SaveSeconds replaces GraceSeconds while a save is being written.
	SaveSeconds int
	// Signal comes before the usual signals that end the task's own command.
	Signal Signal `json:",omitzero"`
	// Redirect sends its connections to the run's other workers through the helper.
	Redirect bool
	// Terminal gives the command a terminal of this size.
	Terminal *frames.Size
	// IsUnframed makes the socket itself the command's stdin and stdout, so that no other process copies its bytes. Stderr and the exit code are lost.
	IsUnframed bool
	// Question asks the first process instead of starting a command. The answer is JSON.
	Question string
	Search   unsaved.Search `json:",omitzero"`
	Since    time.Time      `json:",omitzero"`
}

// Container is the task's container.
type Container struct {
	Ready  chan struct{} // Closes when commands can start.
	Gone   chan struct{} // Closes when the container has ended, or could not begin.
	first  *net.UnixConn // To the container's first process.
	memory *os.File      // The kernel's counter of out-of-memory kills, if the container can read it.
	output *Output       // Of the task's own commands.
	// Private has the container's home and temporary folders, once it is ready.
	Private []*sealed.Area
	// RootDir is the path through which the helper reaches its root.
	RootDir string
	folders []*os.File // Keeps them open.
}

// Await waits for the container in the background. `Run` connects to the socket. The output of the task's own commands goes to log.
func Await(socket string, log io.Writer) (*Container, error) {
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket, Net: "unix"})
	if err != nil {
		return nil, err
	}
	c := &Container{Ready: make(chan struct{}), Gone: make(chan struct{})}
	go func() {
		defer close(c.Gone)
		conn, err := listener.AcceptUnix()
		listener.Close() // The task's commands can see the socket too, so only the first connection is accepted.
		if err != nil {
			return
		}
		files, err := receiveFiles(conn)
		if err != nil {
			return
		}
		c.first, c.memory, c.output = conn, files[0], CopyOutput(files[1], log)
		if c.receivePrivate() != nil {
			return
		}
		close(c.Ready)
		receiveFiles(conn) // Returns when the container has ended.
	}()
	return c, nil
}

// Command is a command in the container. Reads and writes are frames of its streams.
type Command struct {
	*os.File
	order *os.File
	log   *Output
}

// Start starts a command, once the container is ready.
func (c *Container) Start(order Order) (*Command, error) {
	theirOrder, ourOrder, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		closeAll(theirOrder, ourOrder)
		return nil, err
	}
	theirs := os.NewFile(uintptr(ends[1]), "streams")
	command := &Command{os.NewFile(uintptr(ends[0]), "streams"), ourOrder, c.output}
	err = sendFiles(c.first, theirOrder, theirs)
	closeAll(theirOrder, theirs) // If the container has ended, writing the order fails now.
	if err == nil {
		err = json.NewEncoder(ourOrder).Encode(order)
	}
	if err != nil {
		command.Close()
		return nil, errors.Join(ErrGone, err)
	}
	return command, nil
}

// End signals the command's processes (see ending), and sends SIGKILL after the grace period.
func (c *Command) End() { c.order.Close() }

// Evict is End for a pod that is being deleted. The kubelet's own signal may reach the task's container later.
func (c *Command) Evict() {
	_, _ = c.order.WriteString(evictionNotice)
	c.End()
}

// EndAfterLostPeer is End for a command that may be waiting for another worker, which has failed.
func (c *Command) EndAfterLostPeer() {
	_, _ = c.order.WriteString(lostPeerNotice)
	c.End()
}

// CloseWrite ends the input of an unframed command.
func (c *Command) CloseWrite() {
	if socket, err := c.SyscallConn(); err == nil {
		socket.Control(func(number uintptr) { syscall.Shutdown(int(number), syscall.SHUT_WR) })
	}
}

// Close ends the command and closes its socket.
func (c *Command) Close() error {
	c.End()
	return c.File.Close()
}

// Wait returns the exit code of the task's own command, once all its output is in the log. It returns ErrGone if the container ended
// before.
func (c *Command) Wait() (exitCode int, err error) {
	defer c.Close()
	defer c.log.Settle()
	if exitCode, err = frames.Join(c, io.Discard, io.Discard); err != nil {
		return exitKilled, ErrGone
	}
	return exitCode, nil
}

// MemoryKills counts the processes that the kernel killed for lack of memory.
func (c *Container) MemoryKills() int {
	text := make([]byte, 4096)
	length, _ := c.memory.ReadAt(text, 0)
	for line := range strings.Lines(string(text[:length])) {
		if count, found := strings.CutPrefix(line, "oom_kill "); found {
			kills, _ := strconv.Atoi(strings.TrimSpace(count))
			return kills
		}
	}
	return 0
}
