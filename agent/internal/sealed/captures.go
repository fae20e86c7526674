package sealed

import (
	"slices"
	"sync"
)

// captures holds what Freeze has captured of a folder. A commit is captured while an earlier snapshot is still
// being sent, so both only take a read lock on the Folder.
type captures struct {
	// sending allows one snapshot at a time, and guards what the Folder remembers of the last one.
	sending sync.Mutex
	// These two are guarded by sending. See rememberRestoredScratch.
	savedScratch    []*savedScratch
	restoreWarnings []string
	// listLock allows one listing at a time, and guards Folder.written.
	listLock sync.Mutex

	// frozenLock guards frozen and Folder.parts, whose map is replaced but never modified.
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

func (f *Folder) knownChunks() map[identity]sealedPart {
	f.frozenLock.Lock()
	defer f.frozenLock.Unlock()
	return f.parts
}

func (f *Folder) setKnownChunks(chunks map[identity]sealedPart) {
	f.frozenLock.Lock()
	defer f.frozenLock.Unlock()
	f.parts = chunks
}

func (f *Folder) storeCapture(hold string, captured *capture) {
	f.thawWhere(func(other string) bool { return other == hold })
	f.frozenLock.Lock()
	defer f.frozenLock.Unlock()
	if f.frozen == nil {
		f.frozen = map[string]*capture{}
	}
	f.frozen[hold] = captured
}

// takeCapture returns a capture that the caller may modify, and must end with finish. The capture is empty if
// the hold is unknown.
func (f *Folder) takeCapture(hold string) *capture {
	f.frozenLock.Lock()
	defer f.frozenLock.Unlock()
	captured := f.frozen[hold]
	if captured == nil {
		return &capture{listing: &listing{}}
	}
	if !captured.isReusable {
		delete(f.frozen, hold)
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
func (f *Folder) Confirm(hold string) {
	for _, folder := range f.withScratch() {
		folder.frozenLock.Lock()
		if captured := folder.frozen[hold]; captured != nil {
			for _, held := range captured.held {
				held.isCommitted.Store(true)
			}
		}
		folder.frozenLock.Unlock()
	}
}

// Thaw releases the files of one hold.
func (f *Folder) Thaw(hold string) {
	for _, folder := range f.withScratch() {
		folder.thawWhere(func(other string) bool { return other == hold })
	}
}

// ThawExcept releases the files of all holds but the given ones.
func (f *Folder) ThawExcept(holds ...string) {
	for _, folder := range f.withScratch() {
		folder.thawWhere(func(hold string) bool { return !slices.Contains(holds, hold) })
	}
}

// withScratch returns f, followed by the home and temporary folders that are saved with it.
func (f *Folder) withScratch() []*Folder {
	f.lock.RLock()
	defer f.lock.RUnlock()
	return append([]*Folder{f}, f.private...)
}

// thaw releases all holds before the folder's files are replaced. The caller must hold f.lock.
func (f *Folder) thaw() {
	f.thawWhere(func(string) bool { return true })
	for _, private := range f.private {
		private.thaw()
	}
}

func (f *Folder) thawWhere(isReleased func(hold string) bool) {
	f.frozenLock.Lock()
	defer f.frozenLock.Unlock()
	for hold, captured := range f.frozen {
		if isReleased(hold) {
			captured.close()
			delete(f.frozen, hold)
		}
	}
}
