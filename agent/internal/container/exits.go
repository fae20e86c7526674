package container

import (
	"maps"
	"time"

	"dekuper.io/agent/internal/exits"
	"dekuper.io/agent/internal/hang"
	"dekuper.io/agent/internal/incidents"
	"dekuper.io/agent/internal/userland/pyhooks"
)

// Crashes returns the Python programs of the newest attempt whose failure its scripts have ignored.
func (c *Container) Crashes() (found []incidents.Incident) {
	_ = c.query(queryCrashes, queryTimeout, &found) // A container that has ended has had no success.
	return found
}

// BlockedExits returns the programs whose main script was over before the given time, with where they wait.
func (c *Container) BlockedExits(before time.Time) (found []incidents.Incident) {
	_ = c.roundTrip(Order{Question: queryBlockedExits, Since: before}, queryTimeout, &found)
	return found
}

// EndBlockedExits makes those programs exit, each with its own exit code.
func (c *Container) EndBlockedExits(before time.Time) {
	_ = c.roundTrip(Order{Question: queryEndBlockedExits, Since: before}, queryTimeout, &struct{}{})
}

// reportingExits returns the order with the variable that makes its Python programs report their ends.
func (f *first) reportingExits(order Order) Order {
	f.exits.Reset()
	env := map[string]string{pyhooks.ExitVariable: f.exits.Socket}
	maps.Copy(env, order.Env)
	order.Env = env
	return order
}

func (f *first) exitingSince(before time.Time) (found []exits.Exiting) {
	for _, one := range f.exits.Exiting() {
		if one.At.Before(before) && isRunning(one.PID) {
			found = append(found, one)
		}
	}
	return found
}

func (f *first) exitingPIDs() (pids []int) {
	for _, one := range f.exits.Exiting() {
		pids = append(pids, one.PID)
	}
	return pids
}

func (f *first) describeBlockedExits(before time.Time) (found []incidents.Incident) {
	for _, one := range f.exitingSince(before) {
		found = append(found, incidents.Incident{
			Kind: incidents.ExitBlocked, Command: one.Name, ExitCode: one.ExitCode, Error: one.Error, Place: hang.ExitPlace(treeOf(one.PID)),
		})
	}
	return found
}

func (f *first) endBlockedExits(before time.Time) {
	for _, one := range f.exitingSince(before) {
		go exits.Unblock(one, func() []int { return treeOf(one.PID) })
	}
}

// treeOf returns a process and its descendants, parents first.
func treeOf(pid int) []int { return append([]int{pid}, Descendants(pid)...) }
