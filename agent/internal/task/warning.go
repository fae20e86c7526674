package task

import (
	"sync"
	"sync/atomic"
	"time"
)

// warning sends an attempt's own signal ahead of its time limit, as Slurm's --signal does. The command may go on
// until the limit, but however it ends after the signal, it has reached its time limit.
type warning struct {
	lead time.Duration
	// timer is nil if the task wants no early signal.
	timer *time.Timer
	// sending is held while the signal is sent, because the command may exit before the container has answered.
	sending     sync.Mutex
	isCancelled bool
	wasHandled  atomic.Bool
}

// scheduleWarning leaves at least half of the time to the command, which needs a while to install its handler.
func (a *Attempts) scheduleWarning(order Order) *warning {
	limit := time.Duration(order.RunSeconds) * time.Second
	w := &warning{lead: min(time.Duration(order.Signal.LeadSeconds)*time.Second, limit/2)}
	if w.lead <= 0 {
		return w
	}
	w.timer = time.AfterFunc(limit-w.lead, func() {
		w.sending.Lock()
		defer w.sending.Unlock()
		a.lock.Lock()
		isEnding := a.told != ""
		a.lock.Unlock()
		if w.isCancelled || isEnding || w.wasHandled.Load() {
			return
		}
		a.OnWarn()
		w.wasHandled.Store(a.container.Warn())
		if !w.wasHandled.Load() {
			a.log.writeNotice("The time limit is near, but no process handles " + order.Signal.Name + ", so none gets it.")
		}
	})
	return w
}

// reschedule follows an extension, after which the attempt has this much time left.
func (w *warning) reschedule(left time.Duration) {
	if w.timer != nil {
		w.timer.Reset(left - w.lead)
	}
}

// cancel is called when the command has ended. It reports whether the command had got the signal.
func (w *warning) cancel() (wasHandled bool) {
	w.sending.Lock()
	defer w.sending.Unlock()
	if w.isCancelled = true; w.timer != nil {
		w.timer.Stop()
	}
	return w.wasHandled.Load()
}
