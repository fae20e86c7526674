package container

import (
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"dekuper.io/agent/internal/inventory"
	"dekuper.io/agent/internal/userland"
)

const (
	// probeTimeout leaves the query time to answer without Python.
	probeTimeout  = queryTimeout - 2*time.Second
	maxProbeBytes = 1 << 20
)

// Inventory returns the packages that the task's command has seen, or nil if the container has ended.
func (c *Container) Inventory(task Order) (found *inventory.Inventory) {
	_ = c.roundTrip(Order{Question: queryInventory, Env: task.Env}, queryTimeout, &found)
	return found
}

// pythons remembers the interpreter of tasks without a setup, by the variables that choose it. Starting Python again
// for each of many short jobs would take longer than some of them.
var pythons sync.Map

func (f *first) takeInventory(env map[string]string) inventory.Inventory {
	key := [...]string{env["PATH"], env["PYTHONPATH"], env["PYTHONHOME"], env["HOME"]}
	hasSetup := env[userland.SetupScript] != ""
	python, isKnown := pythons.Load(key)
	if hasSetup || !isKnown {
		output, isComplete := f.probePython(env)
		python = inventory.ParseProbe(output)
		if isComplete && !hasSetup {
			pythons.Store(key, python)
		}
	}
	return inventory.Take(python.(inventory.Python), f.startedAt)
}

// probePython starts Python as a shell would, with what the setup has exported. Without one, the output is empty.
func (f *first) probePython(env map[string]string) (output string, isComplete bool) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return "", false
	}
	defer reader.Close()
	order := Order{Command: []string{f.root.Agent(), "shell", "python3", "-B", "-c", inventory.Probe}, Env: env}
	process, ended, err := f.start(order, [3]*os.File{nil, writer, nil})
	if err != nil {
		return "", false
	}
	_ = reader.SetReadDeadline(time.Now().Add(probeTimeout))
	text, err := io.ReadAll(io.LimitReader(reader, maxProbeBytes))
	_ = syscall.Kill(-process, syscall.SIGKILL)
	select {
	case <-ended:
	case <-time.After(time.Second):
	}
	return string(text), err == nil
}
