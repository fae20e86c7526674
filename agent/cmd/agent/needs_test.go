package main

import (
	"os/exec"
	"sync"
	"testing"
)

// Ubuntu 24.04 grants a user namespace but refuses mounts in it, so the probe does all that a pod does.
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
