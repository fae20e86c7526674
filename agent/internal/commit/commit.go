// Package commit lets a task's programs tell the helper container about their saves. A request is one line on a Unix socket. The
// answer is an empty line, or the reason for a failure.
package commit

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"

	"dekuper.io/agent/internal/paths"
)

// Requests.
const (
	// Hold returns once all workers' files are held for a snapshot.
	Hold = "commit"
	// Saved says that this worker's save is complete, and returns at once.
	Saved = "saved"
	// Begin says that the task's setup has ended.
	Begin = "begin"
)

const (
	// Command is the name under which the agent sends Hold.
	Command = "dekuper-commit"
	// SocketVariable tells programs where to connect.
	SocketVariable = "DEKUPER_COMMIT_SOCKET"

	maxConnections = 256
)

// Install creates the command.
func Install(root paths.Root) error {
	if err := errors.Join(os.RemoveAll(root.Commands()), os.Mkdir(root.Commands(), 0o755)); err != nil {
		return err
	}
	return os.Symlink("../agent", filepath.Join(root.Commands(), Command))
}

// Offer makes the command and the socket known to the programs that this process starts.
func Offer(root paths.Root) {
	_ = os.Setenv(SocketVariable, root.CommitSocket())
	if path := os.Getenv("PATH"); path != "" {
		_ = os.Setenv("PATH", root.Commands()+":"+path)
	}
}

// Send makes a request, and waits for its answer.
func Send(socket, request string) error {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	fmt.Fprintln(conn, request)
	answer, err := bufio.NewReader(conn).ReadString('\n')
	if err == nil && answer != "\n" {
		err = errors.New(strings.TrimSpace(answer))
	}
	return err
}

// Serve answers requests until the listener closes.
func Serve(listener net.Listener, handle func(request string) error) {
	slots := make(chan struct{}, maxConnections)
	for {
		slots <- struct{}{}
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer func() { conn.Close(); <-slots }()
			request, _ := bufio.NewReader(io.LimitReader(conn, 64)).ReadString('\n')
			if err := handle(strings.TrimSpace(request)); err != nil {
				fmt.Fprint(conn, err)
			}
			fmt.Fprintln(conn)
		}()
	}
}
