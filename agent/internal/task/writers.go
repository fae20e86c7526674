package task

import (
	"os"
	"slices"
	"sync"
	"time"

	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/userland/stats"
)

const (
	// Shortest and longest pause between two looks at the open files. In between, looking takes a fiftieth of the time.
	writersCheck     = 100 * time.Millisecond
	writersLongPause = 2 * time.Second
	writersShare     = 50

	// A process that does not handle SIGTERM writes nothing later than this after the look before the signal.
	diesWithin = 200 * time.Millisecond
)

// writers follows which files a command has open for writing. Its death closes them all, so only an earlier look tells which
// ones it has left half-written.
type writers struct {
	look        func() ([]stats.OpenFile, error)
	memoryKills func() int

	lock   sync.Mutex       // Guards the fields below. It is held during a look.
	last   []stats.OpenFile // At the newest look.
	before []stats.OpenFile // At the look before: a shell that starts the command outlives it by a moment.
	atTerm []stats.OpenFile // Just before SIGTERM.
	termAt time.Time
	kills  int              // For lack of memory, at the newest look.
	killed []stats.OpenFile // As such a kill has left them. A launcher such as torchrun outlives its workers by seconds.
}

// ending is how a command has ended.
type ending struct {
	exitCode      int
	told          string // The reason for its SIGTERM, or "".
	isOutOfMemory bool
	at            time.Time
}

// follow looks again and again until the command has ended.
func (w *writers) follow(ended <-chan struct{}) {
	for pause := writersCheck; ; {
		select {
		case <-ended:
			return
		case <-time.After(pause):
		}
		began := time.Now()
		w.refresh()
		pause = min(max(writersCheck, writersShare*time.Since(began)), writersLongPause)
	}
}

// refresh returns the files that are open now, or at the last look if the container does not answer.
func (w *writers) refresh() []stats.OpenFile {
	w.lock.Lock()
	defer w.lock.Unlock()
	files, err := w.look()
	if err != nil {
		return w.last
	}
	if kills := w.memoryKills(); kills > w.kills {
		w.kills = kills
		w.killed = append(slices.DeleteFunc(w.killed, hasChanged), asTheyAre(w.last)...)
	}
	w.before, w.last = w.last, files
	return files
}

// beforeTerm must be called just before the command gets SIGTERM.
func (w *writers) beforeTerm() {
	files := w.refresh()
	w.lock.Lock()
	defer w.lock.Unlock()
	w.atTerm, w.termAt = files, time.Now()
}

// cutSoFar returns what signals have done to the files of a command that still runs.
func (w *writers) cutSoFar() sealed.Cut {
	w.lock.Lock()
	defer w.lock.Unlock()
	cut := sealed.Cut{Broken: map[sealed.FileID]bool{}, Doubtful: map[sealed.FileID]bool{}, TermAt: w.termAt}
	for _, file := range w.killed {
		cut.Broken[idOf(file)] = !hasChanged(file)
	}
	handled := map[sealed.FileID]bool{}
	for _, file := range w.atTerm {
		handled[idOf(file)] = handled[idOf(file)] || file.HandlesTerm
	}
	// Only a process that has survived SIGTERM and written more may have finished a file.
	for _, now := range asTheyAre(w.atTerm) {
		id := idOf(now)
		isSame := slices.ContainsFunc(w.atTerm, func(then stats.OpenFile) bool { return then == now })
		cut.Doubtful[id] = true
		cut.Broken[id] = cut.Broken[id] || isSame || !handled[id] && time.Unix(0, now.Modified).Sub(w.termAt) < diesWithin
	}
	return cut
}

// cut returns what the command's end has done to its files.
func (w *writers) cut(end ending) sealed.Cut {
	cut, wasTold := w.cutSoFar(), end.told != ""
	cut.IsForPeer = end.told == Peer
	if end.exitCode == 0 {
		return cut
	}
	w.lock.Lock()
	defer w.lock.Unlock()
	isKilled := end.isOutOfMemory || end.exitCode == exitKilled || !wasTold && end.exitCode > exitSignals
	if isKilled || !wasTold {
		cut.FailedAt, cut.IsKilled = end.at, isKilled
	}
	for _, file := range w.before {
		cut.Doubtful[idOf(file)] = cut.Doubtful[idOf(file)] || isKilled
	}
	// SIGKILL after the grace period and the kernel's OOM killer come at any moment. Other deaths may follow a save at once.
	isSudden := end.isOutOfMemory || wasTold && isKilled
	for _, file := range w.last {
		id := idOf(file)
		cut.Doubtful[id] = cut.Doubtful[id] || isKilled || !wasTold
		cut.Broken[id] = cut.Broken[id] || isSudden || isKilled && !hasChanged(file)
	}
	return cut
}

// asTheyAre returns the files with their present sizes and dates, without those that are no longer at their paths.
func asTheyAre(files []stats.OpenFile) (now []stats.OpenFile) {
	for _, file := range files {
		if info, err := os.Lstat(file.Path); err == nil && sealed.IDOf(info) == idOf(file) {
			file.Size, file.Modified = info.Size(), info.ModTime().UnixNano()
			now = append(now, file)
		}
	}
	return now
}

func hasChanged(file stats.OpenFile) bool {
	return !slices.Contains(asTheyAre([]stats.OpenFile{file}), file)
}

func idOf(file stats.OpenFile) sealed.FileID {
	return sealed.FileID{Device: file.Device, Inode: file.Inode}
}

// Writing returns the files that processes of the task's container have open for writing now, and the Cut.
func (a *Attempts) Writing() (map[sealed.FileID]bool, sealed.Cut) {
	var files []stats.OpenFile
	if writing := a.runningWriters(); writing != nil {
		files = writing.refresh()
	} else {
		files, _ = a.container.Writers() // Programs may go on in the background, unless the container has ended.
	}
	open := map[sealed.FileID]bool{}
	for _, file := range files {
		open[idOf(file)] = true
	}
	return open, a.Cut()
}

// Cut returns what signals and the end of the newest attempt have done to its files.
func (a *Attempts) Cut() sealed.Cut {
	if writing := a.runningWriters(); writing != nil {
		return writing.cutSoFar()
	}
	a.lock.Lock()
	defer a.lock.Unlock()
	return a.cut
}

// runningWriters returns nil unless a command runs.
func (a *Attempts) runningWriters() *writers {
	a.lock.Lock()
	defer a.lock.Unlock()
	if a.state.Phase != Running {
		return nil
	}
	return a.writers
}
