// Package sshd speaks SSH on its standard streams, so that OpenSSH's clients work in any image. It asks for no login: only the task's
// consumer can start it, over a connection that is encrypted already, and whose ends have proved who they are.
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

// pieceBytes move with one system call.
const pieceBytes = 256 << 10

// Serve answers the client on stdin and stdout until it leaves. It needs a process of its own.
func Serve() error {
	// Each packet is allocated anew, and passes four goroutines. Collecting them and waking threads would cost more than the cipher.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(200)
	in, out := polled(os.Stdin), polled(os.Stdout)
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
		SubsystemHandlers: map[string]ssh.SubsystemHandler{"sftp": serveFiles},
		ChannelHandlers:   map[string]ssh.ChannelHandler{"session": ssh.DefaultSessionHandler, "direct-tcpip": ssh.DirectTCPIPHandler},
		RequestHandlers: map[string]ssh.RequestHandler{
			"tcpip-forward":        forwards.HandleSSHRequest,
			"cancel-tcpip-forward": forwards.HandleSSHRequest,
		},
		LocalPortForwardingCallback:   func(ssh.Context, string, uint32) bool { return true },
		ReversePortForwardingCallback: func(ssh.Context, string, uint32) bool { return true },
	}
	server.HandleConn(pipes{bufio.NewReaderSize(in, pieceBytes), out, in})
	return nil
}

// polled returns a standard stream that does not hold the only thread while it waits.
func polled(standard *os.File) *os.File {
	if standard.SetDeadline(time.Time{}) == nil { // Only a polled file has deadlines.
		return standard
	}
	number := standard.Fd()
	_ = syscall.SetNonblock(int(number), true)
	return os.NewFile(number, standard.Name())
}

func serveFiles(session ssh.Session) {
	server, err := sftp.NewServer(session)
	if err == nil {
		err = server.Serve()
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	end(session, err)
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
		end(session, runOnTerminal(command, session, terminal, resizes))
	} else {
		end(session, runOnPipes(command, session))
	}
}

func runOnPipes(command *exec.Cmd, session ssh.Session) error {
	command.Stdout, command.Stderr = session, session.Stderr()
	input, err := command.StdinPipe() // With `Stdin`, Run would wait for the client's next byte.
	if err != nil {
		return err
	}
	go func() {
		widen(input)
		_, _ = io.CopyBuffer(struct{ io.Writer }{input}, session, make([]byte, pieceBytes))
		input.Close()
	}()
	return command.Run()
}

// widen lets a pipe hold a whole piece. A narrow one is only slower.
func widen(pipe any) {
	if file, ok := pipe.(syscall.Conn); ok {
		if raw, err := file.SyscallConn(); err == nil {
			_ = raw.Control(func(number uintptr) { syscall.Syscall(syscall.SYS_FCNTL, number, syscall.F_SETPIPE_SZ, pieceBytes) })
		}
	}
}

func runOnTerminal(command *exec.Cmd, session ssh.Session, terminal ssh.Pty, resizes <-chan ssh.Window) error {
	command.Env = append(command.Env, "TERM="+terminal.Term)
	device, err := pty.StartWithSize(command, sizeOf(terminal.Window))
	if err != nil {
		return err
	}
	defer device.Close()
	go func() {
		for window := range resizes {
			_ = pty.Setsize(device, sizeOf(window))
		}
	}()
	go func() { _, _ = io.Copy(device, session) }()
	_, _ = io.Copy(session, device) // It ends with an error when the last program has closed the terminal.
	return command.Wait()
}

func sizeOf(window ssh.Window) *pty.Winsize {
	return &pty.Winsize{Cols: uint16(window.Width), Rows: uint16(window.Height)}
}

// end tells the client the exit code, as a shell would give it.
func end(session ssh.Session, err error) {
	code := 0
	if ended := (*exec.ExitError)(nil); errors.As(err, &ended) {
		code = ended.ExitCode()
		if status, ok := ended.Sys().(syscall.WaitStatus); ok && status.Signaled() {
			code = 128 + int(status.Signal())
		}
	} else if err != nil {
		fmt.Fprintln(session.Stderr(), "dekuper:", err)
		code = 127
	}
	_ = session.Exit(code)
}

// pipes is a connection without addresses and deadlines.
type pipes struct {
	io.Reader
	io.Writer
	io.Closer
}

func (pipes) LocalAddr() net.Addr              { return &net.UnixAddr{Net: "unix"} }
func (pipes) RemoteAddr() net.Addr             { return &net.UnixAddr{Net: "unix"} }
func (pipes) SetDeadline(time.Time) error      { return nil }
func (pipes) SetReadDeadline(time.Time) error  { return nil }
func (pipes) SetWriteDeadline(time.Time) error { return nil }
