package main

import (
	"io"
	"net/url"
	"syscall"
	"testing"

	"dekuper.io/agent/internal/sessions/frames"
)

func TestEvictedAgentStaysUntilDaemonDisconnects(t *testing.T) {
	p := startPod(t)
	hold := p.request("GET", "/events?hold=true", nil)
	p.start(1, `trap 'echo saved; exit 0' TERM; echo ready >output/ready; sleep 600 & wait`, nil)
	p.waitForFile("ready")
	must(t, p.helper.Process.Signal(syscall.SIGTERM))
	p.end()
	must(t, p.run.Process.Signal(syscall.SIGTERM))
	_ = p.run.Wait()

	state := p.end()
	equal(t, "reason", state.Reason, "evicted")
	equal(t, "exit code", *state.ExitCode, 143)
	equal(t, "log", p.log(), "saved\n")
	must(t, hold.Body.Close())
	must(t, p.helper.Wait())
}

// An evicted shell must not report an exit code, so that the client reconnects and learns about the eviction.
func TestEvictedShellHasNoExitCodeWhicheverContainerIsSignalledFirst(t *testing.T) {
	for _, first := range []string{"helper", "task"} {
		t.Run(first, func(t *testing.T) {
			p := startPod(t)
			p.start(1, "sleep 600", nil)
			shell := p.join("/exec?argv=sh&argv=-c&argv=" + url.QueryEscape("echo begun; sleep 600"))
			shell.until("begun\n")
			signalled := p.run
			if first == "helper" {
				signalled = p.helper
			}
			must(t, signalled.Process.Signal(syscall.SIGTERM))
			if exitCode, err := frames.Join(shell.answer.Body, io.Discard, io.Discard); err == nil {
				t.Errorf("got exit code %d", exitCode)
			}
		})
	}
}
