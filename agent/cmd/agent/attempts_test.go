package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"dekuper.io/agent/internal/task"
)

func TestAttemptNeverStartsTwice(t *testing.T) {
	p := startPod(t)
	p.start(1, "echo once", nil)
	p.end()
	p.start(1, "echo twice", nil)
	equal(t, "log", p.log(), "once\n")
}

func TestHigherAttemptEndsTheOneBefore(t *testing.T) {
	p := startPod(t)
	p.start(1, `trap 'echo first ends; exit' TERM; echo ready >output/ready; while :; do sleep 0.02; done`, nil)
	p.waitForFile("ready")
	p.start(2, "echo second", nil)
	state := p.end()
	equal(t, "attempt", state.Attempt, 2)
	if log := p.log(); !strings.HasSuffix(log, "first ends\nsecond\n") {
		t.Errorf("the first command did not end before the second began: %q", log)
	}
}

func TestNextAttemptFindsNoProgramsOfTheOneBefore(t *testing.T) {
	p := startPod(t)
	p.start(1, `(while :; do echo >>output/beat; sleep 0.02; done) & until [ -s output/beat ]; do sleep 0.02; done`, nil)
	p.end()
	p.start(2, "sleep 0.1", nil)
	p.end()
	equal(t, "lives on", p.beats(), false)
}

func TestCommandGetsVariablesLimitAndHosts(t *testing.T) {
	p := startPod(t)
	p.start(1, `echo $FROM_IMAGE $FROM_ORDER; grep processes /proc/self/limits`,
		fields{"env": fields{"FROM_ORDER": "too"}, "processes": 1234, "workers": []string{"10.0.0.7", "", "10.0.0.8"}, "slots": 4})
	words := strings.Join(strings.Fields(p.log()), " ")
	equal(t, "log", words, "yes too Max processes 1234 1234 processes")
	hosts, err := os.ReadFile(p.root.Hosts())
	must(t, err)
	if !strings.HasSuffix(string(hosts), "10.0.0.7 worker-0\n10.0.0.8 worker-2\n") {
		t.Errorf("/etc/hosts lacks the workers:\n%s", hosts)
	}
	mpi, err := os.ReadFile(p.root.MPIHosts())
	must(t, err)
	equal(t, "mpirun's hosts", string(mpi), "worker-0 slots=4\nworker-2 slots=4\n")
	equal(t, "workers", fmt.Sprint(p.end().Workers), "[0 2]")
}

func TestLongestTaskFileStarts(t *testing.T) {
	p := startPod(t)
	env := fields{}
	for _, name := range strings.Split("ABCDEFGH", "") {
		env[name] = strings.Repeat("<", 31<<10)
	}
	p.start(1, "echo ${#H}", fields{"env": env})
	equal(t, "log", p.log(), "31744\n")
}

func TestEventsTellThatTheContainerIsReadyBeforeAnythingStarts(t *testing.T) {
	p := startPod(t)
	state := p.waitFor(func(state task.State) bool { return state.Ready })
	equal(t, "phase", state.Phase, "waiting")
	equal(t, "attempt", state.Attempt, 0)
}
