package hang

import "sync"

// Watch samples the task's processes. It runs in their container, as their ancestor, which may read their memory.
type Watch struct {
	lock   sync.Mutex
	last   sample
	pauses int64
}

// Look compares the processes with the last call. pids has parents before their children, and exiting those whose
// main script is over. pauses counts how often the agent has stopped them, which wakes every thread, and is negative
// while they are stopped.
func (w *Watch) Look(pids, exiting []int, pauses int64, hasOwnNetwork bool) (look Look) {
	w.lock.Lock()
	defer w.lock.Unlock()
	now := takeSample(pids, w.last)
	if hasOwnNetwork {
		now.networkBytes = countNetworkBytes()
	}
	if !w.last.at.IsZero() {
		look = judgeExits(w.last, now, exiting)
	}
	if pauses < 0 || pauses != w.pauses {
		look = Look{}
	}
	w.last, w.pauses = now, pauses
	return look
}

// Stacks returns where the Python processes among pids are now.
func Stacks(pids []int) []Stack { return takeSample(pids, sample{}).stacks() }
