package slurm

import (
	"crypto/subtle"
	"encoding/gob"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"dekuper.io/agent/internal/paths"
)

// port is where dekuper-sbatch listens. A connection begins with the run's peer token, and carries one request.
const port = "29395"

const connectTimeout = 30 * time.Second

// These are the kinds of requests.
const (
	askReady  = "ready"
	askStep   = "step" // The step's resources stay reserved until the connection closes.
	askFiles  = "files"
	askTask   = "task"
	askFinish = "finish"
)

// message is a request, its answer, or an event of a running task. Unused fields take no space.
type message struct {
	Ask, Problem string

	Options options
	Step    step
	// Env is the environment that the script began with.
	Env environment

	Files []fileEntry
	Kept  []fileEntry

	Task launch
	// Data is a piece of a file or of a task's stream. For a file or stdin, an empty piece is the end.
	Data       []byte
	IsStderr   bool
	WantsInput bool
	Signal     syscall.Signal
	HasExited  bool
	ExitCode   int
	// IsStopping says that the task has ended because its worker is being stopped or evicted.
	IsStopping bool
}

type connection struct {
	io.Closer
	sending sync.Mutex
	encoder *gob.Encoder
	decoder *gob.Decoder
}

func newConnection(conn net.Conn) *connection {
	return &connection{Closer: conn, encoder: gob.NewEncoder(conn), decoder: gob.NewDecoder(conn)}
}

func (c *connection) send(m message) error {
	c.sending.Lock()
	defer c.sending.Unlock()
	return c.encoder.Encode(m)
}

func (c *connection) receive() (m message, err error) {
	if err = c.decoder.Decode(&m); err == nil && m.Problem != "" {
		err = errors.New(m.Problem)
	}
	return m, err
}

// ask sends a request to a node, and waits for its first answer.
func ask(root paths.Root, host string, request message) (c *connection, answer message, err error) {
	token, err := os.ReadFile(root.PeerToken())
	if err != nil {
		return nil, answer, err
	}
	conn, err := net.DialTimeout("tcp", net.JoinHostPort(host, port), connectTimeout)
	if err != nil {
		return nil, answer, err
	}
	c = newConnection(conn)
	if _, err = conn.Write(token); err == nil {
		err = c.send(request)
	}
	if err == nil {
		answer, err = c.receive()
	}
	if err != nil {
		c.Close()
	}
	return c, answer, err
}

// tell is ask for a request whose answer is empty.
func tell(root paths.Root, host string, request message) error {
	c, _, err := ask(root, host, request)
	if err != nil {
		return err
	}
	return c.Close()
}

// isPeer reads a new connection's token. Nothing is decoded before it matches.
func isPeer(conn net.Conn, token []byte) bool {
	conn.SetReadDeadline(time.Now().Add(connectTimeout))
	defer conn.SetReadDeadline(time.Time{})
	given := make([]byte, len(token))
	_, err := io.ReadFull(conn, given)
	return err == nil && len(token) > 0 && subtle.ConstantTimeCompare(given, token) == 1
}
