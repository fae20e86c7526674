// Package sshd serves SSH on stdin and stdout, so that OpenSSH clients work with any image. No login is
// required: only the task's consumer can start the server, and their connection is already encrypted and
// mutually authenticated.
package sshd

import (
	"bufio"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/creack/pty"
	"github.com/gliderlabs/ssh"
	"github.com/pkg/sftp"
	gossh "golang.org/x/crypto/ssh"
)

// bufferBytes is how much is read or written per system call.
const bufferBytes = 256 << 10

// Serve handles one client on stdin and stdout until the client disconnects. Run it in a dedicated process,
// because it changes global settings of the Go runtime.
func Serve() error {
	// Each SSH packet is newly allocated and passes through four goroutines. With the default settings,
	// garbage collection and thread wake-ups would cost more than the encryption.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(200)
	in := nonBlocking(os.Stdin)
	out := nonBlocking(os.Stdout)
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return err
	}
	signer, err := gossh.NewSignerFromKey(key)
	if err != nil {
		return err
	}
	forwards := &ssh.ForwardedTCPHandler{}
	server := ssh.Server{
		HostSigners:       []ssh.Signer{signer},
		Handler:           serveCommand,
		SubsystemHandlers: map[string]ssh.SubsystemHandler{"sftp": serveSFTP},
		ChannelHandlers: map[string]ssh.ChannelHandler{
			"session":      ssh.DefaultSessionHandler,
			"direct-tcpip": ssh.DirectTCPIPHandler,
		},
		RequestHandlers: map[string]ssh.RequestHandler{
			"tcpip-forward":        forwards.HandleSSHRequest,
			"cancel-tcpip-forward": forwards.HandleSSHRequest,
		},
		LocalPortForwardingCallback:   func(ssh.Context, string, uint32) bool { return true },
		ReversePortForwardingCallback: func(ssh.Context, string, uint32) bool { return true },
	}
	server.HandleConn(stdioConn{bufio.NewReaderSize(in, bufferBytes), out, in})
	return nil
}

// nonBlocking registers a standard stream with Go's poller, so that waiting on it does not block the only
// thread.
func nonBlocking(standard *os.File) *os.File {
	// SetDeadline succeeds only if the file is already non-blocking.
	if standard.SetDeadline(time.Time{}) == nil {
		return standard
	}
	fd := standard.Fd()
	_ = syscall.SetNonblock(int(fd), true)
	return os.NewFile(fd, standard.Name())
}

func serveSFTP(session ssh.Session) {
	server, err := sftp.NewServer(session)
	if err == nil {
		err = server.Serve()
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	sendExitStatus(session, err)
}

func serveCommand(session ssh.Session) {
	shell, err := exec.LookPath("bash")
	if err != nil {
		shell = "sh"
	}
	command := exec.Command(shell)
	if script := session.RawCommand(); script != "" {
		command.Args = append(command.Args, "-c", script)
	}
	command.Env = append(os.Environ(), "SHELL="+command.Path)
	if terminal, resizes, wanted := session.Pty(); wanted {
		sendExitStatus(session, runOnTerminal(command, session, terminal, resizes))
	} else {
		sendExitStatus(session, runOnPipes(command, session))
	}
}

func runOnPipes(command *exec.Cmd, session ssh.Session) error {
	command.Stdout = session
	command.Stderr = session.Stderr()
	// If command.Stdin were set instead, Run would not return until the client sent another byte.
	input, err := command.StdinPipe()
	if err != nil {
		return err
	}
	go func() {
		growPipeBuffer(input)
		_, _ = io.CopyBuffer(struct{ io.Writer }{input}, session, make([]byte, bufferBytes))
		input.Close()
	}()
	return command.Run()
}

// growPipeBuffer raises a pipe's capacity to bufferBytes. Errors are ignored, because a smaller pipe is only
// slower.
func growPipeBuffer(pipe any) {
	if file, ok := pipe.(syscall.Conn); ok {
		if raw, err := file.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) {
				syscall.Syscall(syscall.SYS_FCNTL, fd, syscall.F_SETPIPE_SZ, bufferBytes)
			})
		}
	}
}

func runOnTerminal(command *exec.Cmd, session ssh.Session, terminal ssh.Pty, resizes <-chan ssh.Window) error {
	command.Env = append(command.Env, "TERM="+terminal.Term)
	device, err := pty.StartWithSize(command, terminalSize(terminal.Window))
	if err != nil {
		return err
	}
	defer device.Close()
	go func() {
		for window := range resizes {
			_ = pty.Setsize(device, terminalSize(window))
		}
	}()
	go func() { _, _ = io.Copy(device, session) }()
	// The copy normally ends with an error, when the last program closes the terminal.
	_, _ = io.Copy(session, device)
	return command.Wait()
}

func terminalSize(window ssh.Window) *pty.Winsize {
	return &pty.Winsize{Cols: uint16(window.Width), Rows: uint16(window.Height)}
}

// sendExitStatus sends the client the exit code that a shell would report for err.
func sendExitStatus(session ssh.Session, err error) {
	code := 0
	if exitErr, ok := errors.AsType[*exec.ExitError](err); ok {
		code = exitErr.ExitCode()
		if status, ok := exitErr.Sys().(syscall.WaitStatus); ok && status.Signaled() {
			code = 128 + int(status.Signal())
		}
	} else if err != nil {
		fmt.Fprintln(session.Stderr(), "dekuper:", err)
		code = 127
	}
	_ = session.Exit(code)
}

// stdioConn adapts the standard streams to net.Conn. It has no real addresses, and ignores deadlines.
type stdioConn struct {
	io.Reader
	io.Writer
	io.Closer
}

func (stdioConn) LocalAddr() net.Addr              { return &net.UnixAddr{Net: "unix"} }
func (stdioConn) RemoteAddr() net.Addr             { return &net.UnixAddr{Net: "unix"} }
func (stdioConn) SetDeadline(time.Time) error      { return nil }
func (stdioConn) SetReadDeadline(time.Time) error  { return nil }
func (stdioConn) SetWriteDeadline(time.Time) error { return nil }
