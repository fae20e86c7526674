package sealed

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A restore writes files in the order in which their chunks arrive, so modes and dates are set in a last
// pass. No system call sets a ctime, but scripts sort their saves by it. The pass therefore touches the
// entries in the order of their original ctimes. It never reverses two entries, but may give them equal
// ctimes beyond the following limits.
const (
	// maxDistinctCtimes is how many of the newest entries are touched twice if necessary. From Linux 6.13 on,
	// the second change gets a fine-grained timestamp.
	maxDistinctCtimes = 20_000
	// Older kernels advance timestamps only every few milliseconds. The pass waits for that at this many of
	// the newest steps in time, and at as many of the longest, which tend to separate saves.
	maxAwaitedSteps = 128
)

// restoredEntry is an entry whose content is in place.
type restoredEntry struct {
	// top is the folder to which name is relative.
	top, name string
	attributes
	// listedAs, if set, holds the attributes that this worker's snapshots report while the entry is unchanged.
	listedAs *attributes
	// For a file, entry is its entryHash, and version is the result of versionOf when the agent last saw it.
	entry, version uint64
	// furtherNames holds the entryHash of each hard link to the file.
	furtherNames *[]uint64
	// kind is the type in st_mode.
	kind uint32
	// isStaged is true if Unstage moves the entry. isPristine is true for an input.
	isStaged, isPristine, isBySetup bool
}

func (e *restoredEntry) versionOf(current stamp) uint64 {
	if e.isStaged {
		current = current.withoutCtime()
	}
	return current.hash()
}

// finishMode says how much the pass restores.
type finishMode int

const (
	// finishDates leaves the entries accessible and unordered, because another pass follows.
	finishDates finishMode = iota
	// finishWithoutWaiting restores everything, but does not wait for the clock.
	finishWithoutWaiting
	finishExactly
)

// finish gives restored entries their modes and dates, and records them as the last restore. It touches no
// entry that is right already, because the next snapshot would read that file again.
func (p *provenance) finish(entries []*restoredEntry, mode finishMode) error {
	p.lock.Lock()
	defer p.lock.Unlock()
	p.savedCtimes, p.restored = make(map[uint64]int64, len(entries)), make(matches, 0, len(entries))
	p.span = ctimeSpan{}
	if len(entries) == 0 {
		return nil
	}
	defer func() { slices.Sort(p.restored) }()
	slices.SortFunc(entries, inFinishingOrder)
	var awaited map[int]bool
	if mode == finishExactly {
		awaited = awaitedSteps(entries)
	}
	handles, latest := folderHandles{}, int64(0)
	defer handles.close()
	for i, entry := range entries {
		found, err := handles.find(entry.top, entry.name)
		// The setup script may have deleted or replaced the entry.
		if isAbsent(err) || err == nil && !entry.is(&found) {
			continue
		}
		if err == nil {
			err = entry.applyTo(&found, mode, latest)
		}
		isStep := i > 0 && entry.changed() > entries[i-1].changed() && !entry.isPristine
		if err == nil && mode != finishDates && isStep && (awaited[i] || len(entries)-i <= maxDistinctCtimes) {
			err = advanceCtime(&found, latest, awaited[i])
		}
		// A folder may be a mount point, or belong to another user of the image.
		if entry.kind == unix.S_IFDIR && (errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS)) {
			continue
		} else if err != nil {
			return fmt.Errorf("cannot restore the mode and date of %q: %w", entry.name, err)
		}
		latest = found.stat.Ctim.Nano()
		p.recordRestored(entry, &found)
	}
	if mode == finishExactly && len(p.savedCtimes) > 0 {
		p.span = ctimeSpan{oldest: math.MaxInt64, restoredAt: time.Now().UnixMicro()}
		for _, ctime := range p.savedCtimes {
			p.span.oldest, p.span.newest = min(p.span.oldest, ctime), max(p.span.newest, ctime)
		}
	}
	// A command's first write must get a later ctime than those just recorded.
	time.Sleep(clockTick)
	return nil
}

func (e *restoredEntry) is(found *diskEntry) bool {
	return found.kind() == e.kind && (e.kind != unix.S_IFREG || e.versionOf(found.stamp()) == e.version)
}

// applyTo sets the mode and the date, and makes sure that the ctime is not before latest.
func (e *restoredEntry) applyTo(found *diskEntry, mode finishMode, latest int64) error {
	bits := e.exactMode()
	if mode == finishDates {
		bits, latest = bits|e.mode, 0
	}
	if err := found.setMode(bits); err != nil {
		return err
	}
	if found.stat.Ctim.Nano() < latest || !time.Unix(found.stat.Mtim.Unix()).Equal(e.modified()) {
		return found.setModified(e.modified())
	}
	return nil
}

// advanceCtime tries to make an entry's ctime later than latest.
func advanceCtime(found *diskEntry, latest int64, mayWait bool) (err error) {
	const pause = time.Millisecond
	for waited := time.Duration(0); err == nil && found.stat.Ctim.Nano() <= latest; waited += pause {
		if waited > 0 && !mayWait || waited > clockTick {
			break
		}
		time.Sleep(min(waited, pause))
		err = found.setModified(time.Unix(found.stat.Mtim.Unix()))
	}
	return err
}

func (p *provenance) recordRestored(entry *restoredEntry, found *diskEntry) {
	version := found.stamp()
	key := version.hash()
	p.recordBySetup(version, entry.isBySetup)
	delete(p.savedAttributes, key)
	if entry.listedAs != nil {
		p.savedAttributes[key] = *entry.listedAs
	} else if entry.StatMode != 0 {
		p.savedAttributes[key] = entry.attributes
	}
	if entry.isPristine {
		p.pristine[hashOf(entry.name, version)] = true
	} else {
		p.savedCtimes[key] = entry.changed()
		delete(p.pristine, hashOf(entry.name, version))
	}
	if entry.kind == unix.S_IFREG {
		entry.version = entry.versionOf(version)
		p.restored = append(p.restored, hashOf(version, entry.entry))
	}
	if entry.furtherNames != nil {
		for _, further := range *entry.furtherNames {
			p.restored = append(p.restored, hashOf(version, further))
		}
	}
}

// inFinishingOrder sorts by ctime. Inputs come first, as in a new pod. Folders that cannot be entered come
// last, from the inside out.
func inFinishingOrder(a, b *restoredEntry) int {
	phaseOf := func(entry *restoredEntry) int {
		if entry.kind == unix.S_IFDIR && entry.exactMode()&0o100 == 0 {
			return maxPodPathBytes + 1 - len(entry.name)
		} else if entry.isPristine {
			return -1
		}
		return 0
	}
	if order := cmp.Or(phaseOf(a)-phaseOf(b), cmp.Compare(a.changed(), b.changed())); order != 0 {
		return order
	}
	return cmp.Or(strings.Compare(a.name, b.name), strings.Compare(a.top, b.top))
}

// awaitedSteps returns the positions of the sorted entries whose ctime is worth waiting for.
func awaitedSteps(entries []*restoredEntry) map[int]bool {
	type step struct {
		position int
		micros   int64
	}
	var steps []step
	for i := len(entries) - 1; i > 0; i-- {
		if micros := entries[i].changed() - entries[i-1].changed(); micros > 0 && !entries[i].isPristine {
			steps = append(steps, step{i, micros})
		}
	}
	older := steps[min(len(steps), maxAwaitedSteps):]
	slices.SortFunc(older, func(a, b step) int { return cmp.Compare(b.micros, a.micros) })
	awaited := map[int]bool{}
	for _, chosen := range steps[:min(len(steps), 2*maxAwaitedSteps)] {
		awaited[chosen.position] = true
	}
	return awaited
}

// restoredEntries returns the entries of an unpacked union, with one name for each set of hard links.
func (u *union) restoredEntries(isStaged bool) []*restoredEntry {
	entries := make([]*restoredEntry, 0, len(u.files)+len(u.links)+len(u.folders))
	add := func(name string, kind uint32, saved attributes) *restoredEntry {
		entry := &restoredEntry{top: u.dir, name: name, kind: kind, attributes: saved, isStaged: isStaged}
		entries = append(entries, entry)
		return entry
	}
	furtherNames := map[*treeFile][]uint64{}
	for name, first := range u.hardLinks {
		furtherNames[first] = append(furtherNames[first], u.files[name].entryHash(u.files[name].names))
	}
	for name, file := range u.files {
		if u.hardLinks[name] == nil {
			entry := add(name, unix.S_IFREG, file.attributes())
			entry.entry, entry.version = file.entryHash(file.names), entry.versionOf(file.listed)
			entry.isBySetup = file.BySetup
			if furtherNames[file] != nil {
				entry.furtherNames = new(furtherNames[file])
			}
		}
	}
	for name, link := range u.links {
		if link.attributes().hasDate() {
			add(name, unix.S_IFLNK, link.attributes())
		}
	}
	for name, folder := range u.folders {
		if folder.attributes().hasDate() {
			add(name, unix.S_IFDIR, folder.attributes())
		}
	}
	return entries
}
