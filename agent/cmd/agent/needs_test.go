package main

import (
	"os/exec"
	"sync"
	"testing"
)

// probeContainer checks once whether this machine can start a test container. It starts a real one, because
// Ubuntu 24.04 allows user namespaces but refuses mounts in them.
var probeContainer = sync.OnceValue(func() error {
	return inContainer(exec.Command("true"), "true").Run()
})

func requireContainers(t *testing.T) {
	t.Helper()
	requireCommand(t, "mount", "command -v mount")
	if err := probeContainer(); err != nil {
		t.Skip("needs user namespaces")
	}
}

// requireCommand skips the test unless the shell command succeeds.
func requireCommand(t *testing.T, what, command string) {
	t.Helper()
	if err := exec.Command("sh", "-c", command).Run(); err != nil {
		t.Skip("needs " + what)
	}
}
