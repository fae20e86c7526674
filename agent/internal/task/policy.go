package task

import (
	"errors"
	"os"
)

// awaitPolicyVariable is the environment variable that, when "true", keeps programs in the task's image from
// running until the daemon confirms that the pod's network policy is in force.
const awaitPolicyVariable = "DEKUPER_AWAIT_POLICY"

var errAwaitsPolicy = errors.New("the pod's network policy is not in force yet")

func mustAwaitPolicy() bool { return os.Getenv(awaitPolicyVariable) == "true" }

// ConfirmPolicy records that the pod's network policy is in force, which allows programs from the task's
// image to run.
func (a *Attempts) ConfirmPolicy() {
	a.change(func(state *State) { state.AwaitsPolicy = false })
}

// awaitPolicy returns true once programs from the task's image may run, or false if the container ends first.
func (a *Attempts) awaitPolicy() bool {
	for {
		changed := a.News.Wait()
		if state, _ := a.Now(); !state.AwaitsPolicy {
			return true
		}
		select {
		case <-changed:
		case <-a.container.Gone:
			return false
		}
	}
}
