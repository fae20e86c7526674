package task

import (
	"fmt"
	"io"
	"sync"

	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/setupinputs"
	"dekuper.io/agent/internal/userland"
)

// keptSetup repeats the setup script for a later run in this pod if its inputs have changed.
type keptSetup struct {
	sync.Mutex
	round int
	// ordered is the daemon's value of paths.SetupRound, and actual the one that commands get.
	ordered, actual string
	observer        *setupinputs.Observer
	record          *setupinputs.Record
	hasSucceeded    bool
}

// begin is called before each attempt. It may change the order's variables.
func (k *keptSetup) begin(order Order, dir string, log io.Writer) {
	if order.OwnVariables == nil {
		return
	}
	k.Lock()
	defer k.Unlock()
	next := setupinputs.Task{Script: order.Env[userland.SetupScript], Dir: dir, Paths: order.Uploaded(), Variables: map[string]string{}}
	for _, name := range order.OwnVariables {
		next.Variables[name] = order.Env[name]
	}
	if ordered := order.Env[paths.SetupRound]; ordered != k.ordered {
		k.ordered, k.actual, k.hasSucceeded = ordered, ordered, false
	} else if k.hasSucceeded && order.Round != k.round {
		verdict := k.record.Judge(next)
		fmt.Fprintf(log, "dekuper: %s\n", verdict.Message)
		if verdict.Repeats {
			k.actual, k.hasSucceeded = fmt.Sprint("-", order.Round), false
		}
	}
	k.round = order.Round
	if k.actual != "" {
		order.Env[paths.SetupRound] = k.actual
	}
	if !k.hasSucceeded && k.observer == nil {
		k.observer = setupinputs.Observe(next, k.record)
	}
}

// EndSetup is called when the setup script has succeeded, before restored files join the uploaded ones.
func (a *Attempts) EndSetup() { a.setup.end(true) }

// end is called when the script has succeeded, and again when the attempt ends.
func (k *keptSetup) end(hasSucceeded bool) {
	k.Lock()
	defer k.Unlock()
	if k.observer != nil {
		k.record, k.observer, k.hasSucceeded = k.observer.Stop(), nil, hasSucceeded
	}
}
