package main

import (
	"syscall"
	"testing"
)

func TestEvictedAgentStaysUntilTheDaemonLetsGo(t *testing.T) {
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
