package sealed

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// A file that stays open for longer is no save, but a log or a database.
	longestSave = 10 * time.Minute
	// The same for a file that is still shorter than its last whole copy.
	longestShortSave = time.Hour

	// A file that looks cut off for longer, while its command goes on, is meant to be so. Emptying a large file takes long, and a
	// launcher such as torchrun outlives a dead worker by up to 30 seconds.
	longestDoubt = time.Minute

	// Files that changed this shortly before a command failed may have been cut off, even if nobody saw them open.
	lastMoments = 2 * time.Second
	// That is assumed only for files that had this many bytes. A status file often becomes shorter at the end.
	smallestKilledSave = 512
	smallestFailedSave = 1 << 20
	// A save may begin between the last look and SIGTERM. Its writer is dead this soon before or after the signal.
	aroundTerm = 200 * time.Millisecond
)

// logEndings mark files that programs empty at their start, and then keep open.
var logEndings = []string{".log", ".out", ".err"}

// saveEndings mark formats that cannot be loaded unless they are complete.
var saveEndings = []string{".ckpt", ".keras", ".msgpack", ".npz", ".pkl", ".pt", ".pth", ".safetensors"}

// isHalfOfASave tells whether a file is not worth restoring. A script that loads its newest save would fail on it in every attempt.
func isHalfOfASave(file *treeFile) bool {
	return (file.Unfinished || file.Size == 0) && slices.Contains(saveEndings, path.Ext(file.Path))
}

// FileID identifies a file in all containers of a pod.
type FileID struct{ Device, Inode uint64 }

// IDOf returns the identity of a file.
func IDOf(info fs.FileInfo) FileID {
	stat := info.Sys().(*syscall.Stat_t)
	return FileID{uint64(stat.Dev), stat.Ino}
}

// stamp tells the versions of a file apart.
type stamp struct {
	id             FileID
	size, modified int64 // Bytes, and Unix nanoseconds.
}

func stampOf(info fs.FileInfo) stamp {
	return stamp{IDOf(info), info.Size(), info.ModTime().UnixNano()}
}

// Cut tells what the end of a command has done to the files that it wrote. The zero value: nothing.
type Cut struct {
	// Broken files were open when their writers died. Doubtful ones were open too, but the writers may have finished them.
	Broken, Doubtful map[FileID]bool
	// FailedAt is when the command failed by itself or was killed. IsKilled: a signal ended it.
	FailedAt time.Time
	IsKilled bool
	// TermAt is when the command got SIGTERM, just after the last look at its open files.
	TermAt time.Time
	// IsForPeer: it got that because another worker has failed, perhaps for the death of a process here.
	IsForPeer bool
}

// failsSoonAfter tells whether a launcher may have been reporting the death of a file's writer.
func (c Cut) failsSoonAfter(file stamp) bool {
	modified := time.Unix(0, file.modified)
	return !c.FailedAt.IsZero() && c.FailedAt.Sub(modified) < longestDoubt ||
		c.IsForPeer && c.TermAt.After(modified) && c.TermAt.Sub(modified) < longestDoubt
}

// breaks tells whether the cut has left a file half-written. wholeSize is that of its last whole copy, 0 if there is none.
func (c Cut) breaks(file stamp, wholeSize int64) bool {
	if c.Broken[file.id] {
		return true
	}
	modified := time.Unix(0, file.modified)
	isCutAt := func(end time.Time) bool { return !end.IsZero() && end.Sub(modified) < lastMoments }
	if isEmptied(file, wholeSize) && (isCutAt(c.TermAt) || isCutAt(c.FailedAt)) {
		return true
	}
	smallest := int64(smallestFailedSave)
	if c.IsKilled {
		smallest = smallestKilledSave
	}
	isRecent := wholeSize >= smallest && isCutAt(c.FailedAt) ||
		wholeSize >= smallestFailedSave && c.TermAt.Sub(modified).Abs() < aroundTerm
	return (c.Doubtful[file.id] || isRecent) && isShorter(file, wholeSize)
}

// isShorter allows for saves of the same state, which differ a little in their size.
func isShorter(file stamp, wholeSize int64) bool {
	return file.size < wholeSize-wholeSize/100
}

// isEmptied tells whether a file may be at the very beginning of a save. Emptying a large file takes long, and no process has it
// open until that is done.
func isEmptied(file stamp, wholeSize int64) bool {
	return file.size == 0 && wholeSize > 0
}

// isLog tells by its name whether a file is useful at any moment.
func isLog(name string) bool {
	base := path.Base(name)
	return slices.Contains(logEndings, path.Ext(base)) || base == "log" || base == "log.txt" || strings.Contains(base, ".tfevents.")
}

// logsAmong returns the files that have a log's name, or that have been open for longer than any save.
func (f *Folder) logsAmong(files []*treeFile) map[location]bool {
	logs := map[location]bool{}
	for _, file := range files {
		since, isOpen := f.openSince[file.listed.id]
		if isLog(file.Path) || isOpen && f.now().Sub(since) > longestSave {
			logs[file.location()] = true
		}
	}
	return logs
}

// settle decides for each file whether it is whole, and what takes its place if it is not. It returns the files that are being
// rewritten. With `has` nil, the receiver has all earlier copies.
func (f *Folder) settle(files []*treeFile, wish Wish, has map[string]bool) (rewritten []*treeFile, cut Cut) {
	var open map[FileID]bool
	if wish.Writing != nil {
		open, cut = wish.Writing()
	}
	if f.openSince == nil {
		f.openSince = map[FileID]time.Time{}
	}
	for id := range f.openSince {
		if !open[id] {
			delete(f.openSince, id)
		}
	}
	for _, file := range files {
		id, whole := file.listed.id, f.copies[file.location()].held(has)
		wholeSize := f.inputs[file.location()].size
		if whole != nil {
			wholeSize = whole.size
		}
		if open[id] && f.openSince[id].IsZero() {
			f.openSince[id] = f.now()
		}
		openFor := f.now().Sub(f.openSince[id])
		isLong := open[id] && openFor > longestSave
		switch {
		case !open[id] && !wish.Ended && f.isInDoubt(file, wholeSize):
			f.setAside(file, whole)
		case !open[id] && !f.isBrokenBy(cut, file, wholeSize):
			last := f.unfinished[file.location()]
			file.Unfinished = last != nil && last.matches(file)
		case isLong && (file.Size >= wholeSize || openFor > longestShortSave):
			file.Unfinished = true
		default:
			f.setAside(file, whole)
			if file.earlier != nil && open[id] && !isLong && !file.earlier.matches(file) {
				rewritten = append(rewritten, file)
			}
		}
	}
	return rewritten, cut
}

// isNew tells whether no snapshot has judged this version of a file.
func (f *Folder) isNew(file *treeFile) bool {
	isKnown := func(last *savedCopy) bool { return last != nil && last.matches(file) }
	return !file.isBulk && !isKnown(f.copies[file.location()]) && !isKnown(f.unfinished[file.location()])
}

// looksCutOff tells whether a file was emptied, lacks the end that its format needs, or is a checkpoint's and has shrunk.
func (f *Folder) looksCutOff(file *treeFile, wholeSize int64) bool {
	if file.Size == 0 { // The earlier save may not have been copied.
		return wholeSize > 0 || isHalfOfASave(file) && f.activity.Load().hasWritten(file.Path)
	}
	if !f.isNew(file) {
		return false
	}
	if end := endOf(file); end != unknown {
		return end == truncated
	}
	return f.steady && wholeSize >= smallestFailedSave && isShorter(file.listed, wholeSize)
}

// isBrokenBy tells whether the end of a command has left a file half-written.
func (f *Folder) isBrokenBy(cut Cut, file *treeFile, wholeSize int64) bool {
	if cut.breaks(file.listed, wholeSize) {
		return true
	}
	if cut.failsSoonAfter(file.listed) {
		return f.looksCutOff(file, wholeSize)
	}
	return (!cut.FailedAt.IsZero() || !cut.TermAt.IsZero()) && f.isNew(file) && endOf(file) == truncated
}

// doubt is about a file that looks cut off. A long save may follow its emptying, so each has a time of its own.
type doubt struct {
	location
	isEmpty bool
}

// isInDoubt tells whether a file of a running command has only lately begun to look cut off.
func (f *Folder) isInDoubt(file *treeFile, wholeSize int64) bool {
	if !f.looksCutOff(file, wholeSize) {
		delete(f.doubtSince, doubt{file.location(), false})
		delete(f.doubtSince, doubt{file.location(), true})
		return false
	}
	if f.doubtSince == nil {
		f.doubtSince = map[doubt]time.Time{}
	}
	about := doubt{file.location(), file.Size == 0}
	if f.doubtSince[about].IsZero() {
		f.doubtSince[about] = f.now()
	}
	return f.now().Sub(f.doubtSince[about]) < longestDoubt
}

// setAside handles a file that a program has not finished. Its whole copy takes its place, unless the file only continues that.
func (f *Folder) setAside(file *treeFile, whole *savedCopy) {
	input, isInput := f.inputs[file.location()]
	switch {
	case isLog(file.Path):
		file.Unfinished = true
	case whole != nil && (whole.matches(file) || !whole.isContinuedBy(file)):
		file.earlier = whole
	case whole == nil && isInput && !input.isContinuedBy(file):
		file.isOmitted = true
	default:
		file.Unfinished = true
	}
}

// hasChanged tells whether a file is no longer as it was listed.
func (f *treeFile) hasChanged() bool {
	if f.held != nil {
		return !f.held.release()
	}
	now, err := f.root.Lstat(f.Path)
	return err != nil || stampOf(now) != f.listed
}

// brokenBy returns the files that a cut has left half-written, and that have a whole copy.
func (f *Folder) brokenBy(cut Cut) map[location]bool {
	broken := map[location]bool{}
	for isWork, dir := range map[bool]string{false: f.dir, true: f.work} {
		root, err := os.OpenRoot(dir)
		if err != nil {
			continue
		}
		defer root.Close()
		for at, whole := range f.copies {
			if at.isWork != isWork {
				continue
			}
			info, err := root.Lstat(at.path)
			if err != nil || !info.Mode().IsRegular() {
				continue
			}
			file := fileOf(root, at, info)
			if !f.isBrokenBy(cut, file, whole.size) {
				continue
			}
			if f.setAside(file, whole); file.earlier != nil && !whole.matches(file) {
				broken[at] = true
			}
		}
	}
	return broken
}

// mostInputs bounds the memory and the time for remembering inputs. Saves lie near the top of a folder, and data sets below.
const mostInputs = 10_000

// inputsIn describes the files in dir, level by level. Only the consumer has their contents.
func inputsIn(dir string) map[location]savedCopy {
	inputs := map[location]savedCopy{}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return inputs
	}
	defer root.Close()
	for folders := []string{"."}; len(folders) > 0 && len(inputs) < mostInputs; folders = folders[1:] {
		folder, err := root.Open(folders[0])
		if err != nil {
			continue
		}
		entries, _ := folder.ReadDir(mostInputs / 10)
		folder.Close()
		for _, entry := range entries {
			name := path.Join(folders[0], entry.Name())
			if entry.IsDir() {
				folders = append(folders, name)
			} else if info, err := entry.Info(); err == nil && info.Mode().IsRegular() {
				inputs[location{name, true}] = savedCopy{size: info.Size(), sample: sampleOf(root, name, info.Size())}
			}
		}
	}
	return inputs
}
