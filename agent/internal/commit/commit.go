// Package commit lets a task's programs tell the helper container about their saves. A request is one line on
// a Unix socket. The answer is an empty line, or the reason for a failure.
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

// These are the requests that a program can send over the socket.
const (
	// Hold asks for a snapshot. It is answered once the files of all workers have been captured.
	Hold = "commit"
	// Saved declares this worker's save complete. It is answered at once.
	Saved = "saved"
	// Begin announces that the task's setup script has finished and its command is about to start.
	Begin = "begin"
	// NotRun is followed by a reason and a program, and reports a line of a script that did not do its work.
	NotRun = "not-run"
)

const (
	// Command is the program that scripts run to request a snapshot. It is a symlink to the agent.
	Command = "dekuper-commit"
	// SocketVariable is the environment variable that gives the task's programs the path of the socket.
	SocketVariable = "DEKUPER_COMMIT_SOCKET"

	maxConnections = 256
)

// Install creates the dekuper-commit symlink in the pod's folder of commands.
func Install(root paths.Root) error {
	if err := errors.Join(os.RemoveAll(root.Commands()), os.Mkdir(root.Commands(), 0o755)); err != nil {
		return err
	}
	return os.Symlink("../agent", filepath.Join(root.Commands(), Command))
}

// Offer adds dekuper-commit to PATH and exports the socket's path, for child processes to inherit.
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
