package container

import (
	"strings"

	"dekuper.io/agent/internal/hang"
)

// Look tells what the task's processes have done since the last call.
func (c *Container) Look() (look hang.Look) {
	_ = c.query(queryLook, queryTimeout, &look) // Without an answer, the verdict is unknown.
	return look
}

// Stacks returns where the task's Python processes are.
func (c *Container) Stacks() (stacks []hang.Stack, err error) {
	err = c.query(queryStacks, queryTimeout, &stacks)
	return stacks, err
}

// taskProcesses returns the container's processes without `agent stats` and its nvidia-smi, which are our own activity.
func taskProcesses(agent string) (pids []int) {
	if !hasOwnProc() {
		return nil
	}
	isOurs := map[int]bool{}
	for _, proc := range descendants() {
		p := observed{process: proc}
		if isOurs[proc.parentPID] || strings.Contains(readHead(p.path("cmdline")), agent+"\x00stats\x00") {
			isOurs[proc.pid] = true
		} else {
			pids = append(pids, proc.pid)
		}
	}
	return pids
}
