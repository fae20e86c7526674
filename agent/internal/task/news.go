package task

import "sync"

// News notifies waiting requests of changes. Its owner must lock the values. The zero value is ready to use.
type News struct {
	lock sync.Mutex
	next chan struct{}
}

// Wait returns a channel that closes at the next change. Ask for it before you read the values.
func (n *News) Wait() <-chan struct{} {
	n.lock.Lock()
	defer n.lock.Unlock()
	if n.next == nil {
		n.next = make(chan struct{})
	}
	return n.next
}

func (n *News) tell() {
	n.lock.Lock()
	defer n.lock.Unlock()
	if n.next != nil {
		close(n.next)
		n.next = nil
	}
}
