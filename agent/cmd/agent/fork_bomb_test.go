package main

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

func TestStopEndsAForkBombAtThePodsProcessLimit(t *testing.T) {
	p := startPod(t)
	group := limitPod(t, p, 120)
	// A shell ends when it cannot fork, so the command itself forks only once.
	p.start(1, `trap '' TERM; bomb() { bomb | bomb & }; while bomb; do sleep 0.1; done 2>/dev/null & exec sleep 600`, fields{"graceSeconds": 1})
	p.until("the kernel refuses a process", func() bool {
		text, err := os.ReadFile(filepath.Join(group, "pids.events"))
		must(t, err)
		return string(text) != "max 0\n"
	})
	p.stop()
	equal(t, "reason", p.end().Reason, "stopped")
	equal(t, "processes left", len(childrenOf(t, p.run.Process.Pid)), 0)
	p.start(2, "echo works again", nil)
	equal(t, "exit code", *p.end().ExitCode, 0)
}

// limitPod puts both agents into a control group for processes, as the kubelet does with a pod.
func limitPod(t *testing.T, p *pod, processes int) (group string) {
	t.Helper()
	group = filepath.Join("/sys/fs/cgroup/pids", filepath.Base(string(p.root)))
	if err := os.Mkdir(group, 0o755); err != nil {
		t.Skipf("this machine lets us make no control group: %v", errors.Unwrap(err))
	}
	t.Cleanup(func() {
		p.run.Process.Kill()
		p.run.Wait()
		p.helper.Process.Kill()
		p.helper.Wait()
		os.Remove(group)
	})
	must(t, os.WriteFile(filepath.Join(group, "pids.max"), []byte(strconv.Itoa(processes)), 0o644))
	for _, agent := range []int{p.run.Process.Pid, p.helper.Process.Pid} {
		must(t, os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(strconv.Itoa(agent)), 0o644))
	}
	return group
}
