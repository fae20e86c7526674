package main

// This file has the processes of the model-based test: pods without capabilities, and the script.

import (
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"dekuper.io/agent/internal/filetest"
	"dekuper.io/agent/internal/paths"
)

const (
	// confineVariable makes the test program restart itself without capabilities. Its value is the state of
	// inotify: "available", or a key of inotifyRefusals.
	confineVariable = "DEKUPER_TEST_CONFINE"
	// scriptArgument makes the test program execute the operations that it receives from a socket.
	scriptArgument = "execute-operations"
)

// inotifyRefusals are the kernel's answers when a limit of inotify has been reached.
var inotifyRefusals = map[string]struct {
	call  uint32
	errno unix.Errno
}{
	"out of instances": {unix.SYS_INOTIFY_INIT1, unix.EMFILE},
	"out of watches":   {unix.SYS_INOTIFY_ADD_WATCH, unix.ENOSPC},
}

// Capabilities and seccomp filters belong to a thread, and init always runs on the main thread.
func init() {
	var err error
	if inotify := os.Getenv(confineVariable); inotify != "" {
		err = restartConfined(inotify)
	} else if len(os.Args) == 3 && os.Args[1] == scriptArgument {
		err = executeOperations(os.Args[2])
	} else {
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func restartConfined(inotify string) error {
	for capability := uintptr(0); os.Getuid() == 0; capability++ {
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0); err == unix.EINVAL {
			break
		} else if err != nil {
			return err
		}
	}
	if err := cmp.Or(unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), os.Unsetenv(confineVariable)); err != nil {
		return err
	}
	if refusal, isRefused := inotifyRefusals[inotify]; isRefused {
		filter := []unix.SockFilter{
			{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
			{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: refusal.call, Jf: 1},
			{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(refusal.errno)},
			{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		}
		program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
		_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program)))
		if errno != 0 {
			return errno
		}
	}
	return unix.Exec("/proc/self/exe", os.Args, os.Environ())
}

// executeOperations answers each operation with its error, and returns when the test hangs up.
func executeOperations(socket string) error {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	unix.Umask(0o022)
	script, requests, responses := filetest.NewScript(), gob.NewDecoder(conn), gob.NewEncoder(conn)
	for {
		var operation filetest.Operation
		if err := requests.Decode(&operation); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		failure := ""
		if err := script.Apply(operation); err != nil {
			failure = err.Error()
		}
		if err := responses.Encode(failure); err != nil {
			return err
		}
	}
}

// remoteScript is the test's connection to a process that runs executeOperations.
type remoteScript struct {
	net.Conn
	t         *testing.T
	requests  *gob.Encoder
	responses *gob.Decoder
}

// connectScript passes a script's command line to start, and waits until that script runs.
func connectScript(t *testing.T, socket string, start func(command []string)) *remoteScript {
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	must(t, err)
	defer listener.Close()
	program, err := os.Executable()
	must(t, err)
	start([]string{program, scriptArgument, socket})
	must(t, listener.SetDeadline(time.Now().Add(patience)))
	conn, err := listener.Accept()
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return &remoteScript{conn, t, gob.NewEncoder(conn), gob.NewDecoder(conn)}
}

func (s *remoteScript) send(operation filetest.Operation) {
	s.t.Helper()
	must(s.t, s.requests.Encode(operation))
}

// receive waits for the oldest unanswered operation, and returns its error or "".
func (s *remoteScript) receive() (failure string) {
	s.t.Helper()
	must(s.t, s.SetDeadline(time.Now().Add(patience)))
	must(s.t, s.responses.Decode(&failure))
	return failure
}

func (s *remoteScript) apply(operation filetest.Operation) (failure string) {
	s.t.Helper()
	s.send(operation)
	return s.receive()
}

func startConfined(t *testing.T, command *exec.Cmd, inotify string) *exec.Cmd {
	command.Env = append(command.Environ(), confineVariable+"="+inotify)
	command.SysProcAttr = cmp.Or(command.SysProcAttr, &unix.SysProcAttr{})
	command.SysProcAttr.Pdeathsig = unix.SIGKILL // A test that times out runs no cleanup.
	must(t, command.Start())
	t.Cleanup(func() { killAndReap(command) })
	return command
}

func killAndReap(commands ...*exec.Cmd) {
	for _, command := range commands {
		command.Process.Kill()
		command.Wait()
	}
}

// startConfinedPod starts a pod in an emptied root. As in Kubernetes, successive pods have the same paths,
// and file modes bind the agent even if it is root.
func startConfinedPod(t *testing.T, root, inotify string) *pod {
	// Copying the agent is a third of a pod's cost, so what `agent init` has installed stays.
	for _, pattern := range []string{"*", "dekuper/private/*", modelVolumePath, "dekuper/link/*.sock"} {
		names, err := filepath.Glob(filepath.Join(root, pattern))
		must(t, err)
		for _, name := range names {
			if filepath.Base(name) != "dekuper" {
				removeTree(t, name)
			}
		}
	}
	for _, folder := range filetest.Folders {
		must(t, os.MkdirAll(filepath.Join(root, folder), 0o755))
	}
	p := &pod{t: t, root: paths.Root(root), address: "127.0.0.1"}
	if _, err := os.Stat(p.root.Agent()); err != nil {
		must(t, p.agent("init").Run())
	}
	p.helper = startConfined(t, p.agent("-peers", "127.0.0.1:0", "serve"), inotify)
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", p.root.DaemonSocket())
	}
	// With a small window, the agent stalls as soon as the test stops reading.
	transport := &http.Transport{
		Protocols: &http.Protocols{}, DialContext: dial, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 128 << 10},
	}
	transport.Protocols.SetUnencryptedHTTP2(true)
	p.client = &http.Client{Transport: transport, Timeout: patience}
	p.until("the agent listens", func() bool {
		response, err := p.client.Get("http://pod/alive")
		return err == nil && response.Body.Close() == nil
	})
	p.run = startConfined(t, p.agentInContainer("run"), inotify)
	return p
}

// removeTree also removes read-only folders.
func removeTree(t *testing.T, root string) {
	err := os.RemoveAll(root)
	if errors.Is(err, fs.ErrPermission) {
		err = cmp.Or(exec.Command("chmod", "-R", "u+rwx", root).Run(), os.RemoveAll(root))
	}
	must(t, err)
}

// mountXFS returns a folder on a new file system with reflinks, or skips the test.
func mountXFS(t *testing.T) string {
	requireCommand(t, "mkfs.xfs", "command -v mkfs.xfs")
	folder, err := os.MkdirTemp("", "xfs")
	must(t, err)
	t.Cleanup(func() { must(t, os.Remove(folder)) })
	const script = `truncate -s 4G "$0" && mkfs.xfs -q -m reflink=1 "$0" && mount -o loop "$0" "$1"`
	if output, err := exec.Command("sh", "-c", script, t.TempDir()+"/image", folder).CombinedOutput(); err != nil {
		t.Skipf("needs a loop mount of XFS: %s", output)
	}
	t.Cleanup(func() { must(t, unix.Unmount(folder, unix.MNT_DETACH)) })
	return folder
}
