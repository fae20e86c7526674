package sealed

import (
	"hash/maphash"
	"io/fs"
	"slices"
	"sync"
	"time"
)

var hashSeed = maphash.MakeSeed()

// hashOf condenses a few values, so that what the agent remembers about a million files stays small.
func hashOf[A, B comparable](a A, b B) uint64 {
	return maphash.Comparable(hashSeed, [2]uint64{maphash.Comparable(hashSeed, a), maphash.Comparable(hashSeed, b)})
}

func (s stamp) hash() uint64 { return maphash.Comparable(hashSeed, s) }

// entryHash identifies a file's entry by its chunk ranges, mode and date. Chunks are content-addressed, so
// the hash changes with the content. names lists the chunks of the file's tree.
func (f *treeFile) entryHash(names []string) uint64 {
	a := f.attributes()
	hash := hashOf(a.exactMode(), [2]int64{a.mtime, a.Nanos})
	for _, piece := range f.Parts {
		hash = hashOf(names[piece[0]], [3]int64{int64(hash), piece[1], piece[2]})
	}
	return hash
}

// matches records which versions of files on disk equal which index entries, because the agent has read or
// written them. An equal size and date prove nothing. Each element is hashOf(stamp, entryHash), in sorted
// order.
type matches []uint64

func (m matches) has(version stamp, entry uint64) bool {
	_, found := slices.BinarySearch(m, hashOf(version, entry))
	return found
}

// provenance remembers what the agent itself has done to a folder's entries, so that a listing shows only
// what commands did. Every record is tied to a stamp, and so lapses when the entry changes.
type provenance struct {
	lock sync.RWMutex
	// savedCtimes holds the original ctime of each restored entry, since no system call can set a ctime.
	savedCtimes map[uint64]int64
	// span keeps the other entries in order with those: see ctimeSpan.
	span ctimeSpan
	// savedAttributes holds the attributes to list instead of those on disk, such as the mode of a file that
	// the agent had to make readable.
	savedAttributes map[uint64]attributes
	// pristine is the set of inputs that the agent has reset. They count as unchanged despite their ctime.
	pristine map[uint64]bool
	// bySetup is the set of versions that a setup script wrote, although their ctime is later.
	bySetup sync.Map
	// restored covers the last restore, and sent covers the last two snapshots.
	restored matches
	sent     [2]matches
}

// ctimeSpan has the oldest and the newest original ctime of a restore, and the time at which it ended, in Unix
// microseconds.
type ctimeSpan struct{ oldest, newest, restoredAt int64 }

// place converts the ctime of an entry that was not restored. This pod's inputs are older than all restored
// entries, and what a command writes is newer, even if the last machine's clock was ahead.
func (s ctimeSpan) place(ctime int64) int64 {
	if ctime <= s.restoredAt {
		return s.oldest - 1 - (s.restoredAt - ctime)
	}
	return ctime + max(0, s.newest-s.restoredAt)
}

func newProvenance() *provenance {
	return &provenance{savedAttributes: map[uint64]attributes{}, pristine: map[uint64]bool{}}
}

// attributesOf returns an entry's attributes as a command left them.
func (p *provenance) attributesOf(info fs.FileInfo) attributes {
	p.lock.RLock()
	defer p.lock.RUnlock()
	version := stampOf(info).hash()
	if saved, found := p.savedAttributes[version]; found {
		return saved
	}
	current := attributesOf(info)
	if ctime, found := p.savedCtimes[version]; found {
		current.setChanged(ctime)
	} else {
		current.setChanged(p.span.place(current.changed()))
	}
	return current
}

// recordUnlocked notes that the agent has changed an entry's mode. wasChanged is false for an entry that
// snapshots left out until then.
func (p *provenance) recordUnlocked(name string, before, after fs.FileInfo, wasChanged bool) {
	saved := p.attributesOf(before)
	p.lock.Lock()
	defer p.lock.Unlock()
	p.savedAttributes[stampOf(after).hash()] = saved
	if !wasChanged {
		p.pristine[hashOf(name, stampOf(after))] = true
	}
}

func (p *provenance) isPristine(name string, info fs.FileInfo) bool {
	p.lock.RLock()
	defer p.lock.RUnlock()
	return len(p.pristine) > 0 && p.pristine[hashOf(name, stampOf(info))]
}

func (p *provenance) recordBySetup(version stamp, isBySetup bool) {
	if isBySetup {
		p.bySetup.Store(version.hash(), nil)
	}
}

func (p *provenance) isBySetup(info fs.FileInfo, setupEnded time.Time) bool {
	_, found := p.bySetup.Load(stampOf(info).hash())
	return found || !changedAt(info).After(setupEnded) && !p.isAsRestored(stampOf(info))
}

// isAsRestored reports whether the last restore left this version of an entry.
func (p *provenance) isAsRestored(version stamp) bool {
	p.lock.RLock()
	defer p.lock.RUnlock()
	_, found := p.savedCtimes[version.hash()]
	return found
}

// isMatch reports whether a version of a file is known to equal the index entry with this entryHash.
func (p *provenance) isMatch(version stamp, entry uint64) bool {
	p.lock.RLock()
	defer p.lock.RUnlock()
	return p.restored.has(version, entry) || p.sent[0].has(version, entry) || p.sent[1].has(version, entry)
}

// recordSent notes the files of a snapshot. It ignores those whose stamp does not identify their content.
func (p *provenance) recordSent(files []*treeFile, names []string) {
	sent := make(matches, 0, len(files))
	for _, file := range files {
		if file.variant == 0 && file.earlier == nil {
			sent = append(sent, hashOf(file.listed, file.entryHash(names)))
		}
	}
	slices.Sort(sent)
	p.lock.Lock()
	defer p.lock.Unlock()
	p.sent = [2]matches{sent, p.sent[0]}
}
