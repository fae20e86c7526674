package main

import (
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"dekuper.io/agent/internal/commit"
	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/slurm"
	"dekuper.io/agent/internal/userland"
	"dekuper.io/agent/internal/userland/pyhooks"
)

// How long to wait for `serve` in a pod that has just started.
const serveStartsWithin = 10 * time.Second

// passwd is /etc/passwd where all tasks run as the same user.
const passwd = `root:x:0:0:root:/root:/bin/sh
nobody:x:65534:65534:nobody:/:/bin/false
task:x:1000:1000:task:/tmp/home:/bin/sh
`

// prepare copies this program to where the task's container finds it, and creates the files that must exist
// before the other containers start.
func prepare(root paths.Root) error {
	for _, file := range []string{root.Agent(), root.Hosts(), root.DaemonSocket()} {
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
	}
	if err := os.WriteFile(root.Hosts(), nil, 0o644); err != nil {
		return err
	}
	// The helper writes it again, as the user of the task's image.
	if err := os.Chmod(root.Hosts(), 0o666); err != nil {
		return err
	}
	if err := os.WriteFile(root.Passwd(), []byte(passwd), 0o644); err != nil {
		return err
	}
	if err := userland.CopyPython(root.Agent()); err != nil {
		return err
	}
	if err := pyhooks.Install(root.Agent()); err != nil {
		return err
	}
	if err := commit.Install(root); err != nil {
		return err
	}
	if err := slurm.Install(root); err != nil {
		return err
	}
	program, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		return err
	}
	return os.WriteFile(root.Agent(), program, 0o755)
}

// idle returns when the kubelet ends the container.
func idle() {
	ends := make(chan os.Signal, 1)
	signal.Notify(ends, syscall.SIGTERM, syscall.SIGINT)
	<-ends
}

// connect joins stdin and stdout to the socket for the daemon. It ends when `serve` closes the connection.
func connect(root paths.Root) error {
	conn, err := net.Dial("unix", root.DaemonSocket())
	for deadline := time.Now().Add(serveStartsWithin); err != nil; conn, err = net.Dial("unix", root.DaemonSocket()) {
		if time.Now().After(deadline) {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
	go func() {
		io.Copy(conn, os.Stdin)
		conn.(*net.UnixConn).CloseWrite()
	}()
	_, err = io.Copy(os.Stdout, conn)
	return err
}
