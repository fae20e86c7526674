package sealed

import (
	"os"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dekuper.io/agent/internal/activity"
)

const clockTick = activity.ClockTick

// nothing is the name for a missing tree: the folder is empty, or a file has changed under its copy.
var nothing = "0x" + strings.Repeat("0", 2*keyBytes)

// Folder creates snapshots of a folder as trees. It remembers the last snapshot, and reads only files that have changed since.
type Folder struct {
	dir      string
	steady   bool
	isVolume bool
	work     string // The working folder. Snapshots include what commands wrote there. "": none.
	// hasManifest is set for the output, of which any snapshot may become the result.
	hasManifest bool
	// Spare is a folder on the same disk for copies of files that a program rewrites while they are read. "": such a snapshot is void.
	Spare string
	// private has a Folder for each Area of an output. Such a Folder has only `work`, which is `filled` when the command begins.
	private []*Folder
	area    *Area
	strays  *strayFolder // nil: snapshots have no stray files.

	commandBegan atomic.Pointer[time.Time]
	excluded     atomic.Pointer[exclusions]
	provenance   *provenance // An output shares it with its private folders.

	lock      sync.RWMutex // Guards the fields below. Snapshots share it: see Capturer.
	filled    time.Time    // When `work` got its inputs.
	start     startLayout  // Of `work`.
	leftovers *leftovers   // nil in a pod's first run.

	inherited inheritance

	saved    saveRecord
	Capturer Capturer
	Restorer Restorer
}

// assemble connects a new Folder with its Capturer and Restorer.
func assemble(f *Folder) *Folder {
	f.Capturer.folder, f.Restorer.folder = f, f
	return f
}

// NewFolder makes a Folder. A snapshot of a steady folder is void if a file changes under it, even without Freeze.
func NewFolder(dir string, steady bool) *Folder {
	return assemble(&Folder{dir: dir, steady: steady, provenance: newProvenance()})
}

// NewVolume makes a Folder that outlives the run.
func NewVolume(dir string) *Folder {
	return assemble(&Folder{dir: dir, isVolume: true, provenance: newProvenance()})
}

// NewOutput makes a Folder whose snapshots also include files that commands wrote into `work`, the folder of their inputs.
func NewOutput(dir, work string) *Folder {
	f := assemble(&Folder{dir: dir, work: work, hasManifest: true, provenance: newProvenance()})
	f.WorkIsFilled()
	return f
}

// WorkIsFilled records that the inputs are in place. Later changes there count as output.
func (f *Folder) WorkIsFilled() {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.filled, f.start = time.Now(), nil
	f.Capturer.forgetChanges()
	f.inherited = newInheritance()
	f.commandBegan.Store(nil)
	time.Sleep(clockTick)
}

// isOutdated tells whether a file was only restored, and a command has since written one of that name into the working folder.
func (f *Folder) isOutdated(name string, info os.FileInfo) bool {
	if f.work == "" || info.IsDir() || changedAt(info).After(f.Restorer.legacyRestoredAt) {
		return false
	}
	newer, err := os.Lstat(path.Join(f.work, name))
	return err == nil && changedAt(newer).After(f.Restorer.legacyRestoredAt)
}
