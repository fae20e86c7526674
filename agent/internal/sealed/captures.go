package sealed

import (
	"slices"
	"sync"
)

// Capturer lists a Folder's files, holds them for Freeze, and sends them as snapshots. A commit is captured while
// an earlier snapshot is still being sent, so both only take a read lock on the Folder.
type Capturer struct {
	folder *Folder

	// listLock allows one listing at a time, and guards written.
	listLock sync.Mutex
	// written is nil if the changes to the working folder are unknown.
	written *written

	frozenLock sync.Mutex
	// frozen holds the captures by Wish.Hold.
	frozen map[string]*capture
}

// capture is a folder's state at one instant.
type capture struct {
	*listing
	isCommit bool
	// isReusable is true if the capture may be sent more than once.
	isReusable bool
	// hasEnded is true if the command had ended at that instant.
	hasEnded bool
	// torn holds the files that changed while they were being held. Freeze leaves none.
	torn map[*treeFile]bool
}

// Task lets a snapshot reach the processes that write its files. Any function may be nil.
type Task struct {
	// Pause stops the processes until resume is called.
	Pause func() (resume func(), err error)
	// MappedFiles returns the absolute paths of the files that the processes can write through mmap.
	MappedFiles func() []string
	// Warn writes a line to the task's log.
	Warn func(format string, values ...any)
}

func (t Task) pause() (resume func(), isPaused bool) {
	if t.Pause != nil {
		if resume, err := t.Pause(); err == nil {
			return resume, true
		}
	}
	return func() {}, false
}

func (t Task) warn(format string, values ...any) {
	if t.Warn != nil {
		t.Warn(format, values...)
	}
}

func (c *Capturer) storeCapture(hold string, captured *capture) {
	c.thawWhere(func(other string) bool { return other == hold })
	c.frozenLock.Lock()
	defer c.frozenLock.Unlock()
	if c.frozen == nil {
		c.frozen = map[string]*capture{}
	}
	c.frozen[hold] = captured
}

// takeCapture returns a capture that the caller may modify, and must end with finish. The capture is empty if
// the hold is unknown.
func (c *Capturer) takeCapture(hold string) *capture {
	c.frozenLock.Lock()
	defer c.frozenLock.Unlock()
	captured := c.frozen[hold]
	if captured == nil {
		return &capture{listing: &listing{}}
	}
	if !captured.isReusable {
		delete(c.frozen, hold)
		return captured
	}
	clone := *captured
	clone.listing = captured.clone()
	for _, file := range clone.Files {
		if file.held != nil && file.held.isReleased.Load() {
			file.held = nil
		}
	}
	return &clone
}

func (c *capture) finish() {
	if !c.isReusable {
		c.close()
	}
}

// Confirm records that a commit has returned, so that the files of its hold must be preserved at any cost.
func (c *Capturer) Confirm(hold string) {
	for _, folder := range c.folder.withScratch() {
		folder.Capturer.frozenLock.Lock()
		if captured := folder.Capturer.frozen[hold]; captured != nil {
			for _, held := range captured.held {
				held.isCommitted.Store(true)
			}
		}
		folder.Capturer.frozenLock.Unlock()
	}
}

// Thaw releases the files of one hold.
func (c *Capturer) Thaw(hold string) {
	for _, folder := range c.folder.withScratch() {
		folder.Capturer.thawWhere(func(other string) bool { return other == hold })
	}
}

// ThawExcept releases the files of all holds but the given ones.
func (c *Capturer) ThawExcept(holds ...string) {
	for _, folder := range c.folder.withScratch() {
		folder.Capturer.thawWhere(func(hold string) bool { return !slices.Contains(holds, hold) })
	}
}

// thaw releases all holds before the folder's files are replaced. The caller must hold Folder.lock.
func (c *Capturer) thaw() {
	c.thawWhere(func(string) bool { return true })
	for _, private := range c.folder.private {
		private.Capturer.thaw()
	}
}

func (c *Capturer) thawWhere(isReleased func(hold string) bool) {
	c.frozenLock.Lock()
	defer c.frozenLock.Unlock()
	for hold, captured := range c.frozen {
		if isReleased(hold) {
			captured.close()
			delete(c.frozen, hold)
		}
	}
}
