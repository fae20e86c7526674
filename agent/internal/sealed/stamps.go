package sealed

import (
	"cmp"
	"context"
	"hash/crc32"
	"io"
	"strconv"
)

// Each entry of a volume's tree has a stamp: the name of the save that changed it last. The consumer merges saves by these stamps:
// see packages/client/src/data/volumes/merge.ts.

// stamped is an entry of a volume's last tree.
type stamped struct {
	entryAttributes
	mtime   int64
	savedBy, checksum string
}

// shape is what must be equal for an entry to be unchanged, beside its date or its content.
type entryAttributes struct {
	kind   byte
	isPartial bool   // No run gets it, so it is new once it is whole.
	mode   uint32 // As it is restored.
	size   int64
	target string
}

// eachEntry visits files, links and folders. `by` points to the entry's stamp, and `file` is nil for what is no file.
func (t *tree) forEachEntry(visit func(name string, current stamped, by *string, file *treeFile)) {
	for _, file := range t.Files {
		attributes := entryAttributes{kind: 'f', isPartial: isLegacyPartialFile(file), mode: uint32(file.rights()), size: file.Size}
		visit(file.Path, stamped{attributes, file.MTime, file.By, file.Sum}, &file.By, file)
	}
	for i, link := range t.Links {
		visit(link.Path, stamped{entryAttributes: entryAttributes{kind: 'l', target: link.Target}, savedBy: link.By}, &t.Links[i].By, nil)
	}
	for i, folder := range t.Folders {
		visit(folder.Path, stamped{entryAttributes: entryAttributes{kind: 'd', mode: folder.Mode | 0o700}, savedBy: folder.By}, &t.Folders[i].By, nil)
	}
}

// stamp gives the changed entries of a snapshot a new stamp, and the others their old one. Writing the same bytes again is no change.
func (f *Folder) stamp(index *tree, stamp string) *tree {
	if stamp == "" {
		return index
	}
	entries := make(map[string]stamped, len(f.entries))
	index.forEachEntry(func(name string, current stamped, by *string, file *treeFile) {
		last, isKnown := f.entries[name]
		if isKnown = isKnown && last.entryAttributes == current.entryAttributes; isKnown && last.mtime == current.mtime {
			current = last
		} else if file != nil && file.earlier == nil && !file.content.isIncomplete {
			if current.checksum = strconv.FormatUint(file.content.sum, 36); isKnown && current.checksum == last.checksum {
				current.savedBy = last.savedBy
			}
		}
		current.savedBy = cmp.Or(current.savedBy, stamp)
		if *by, entries[name] = current.savedBy, current; file != nil {
			file.Sum = current.checksum
		}
	})
	f.entries = entries
	return index
}

// contentSum tells whether two runs have written the same bytes, also under different keys. It is no protection against forgery.
type contentSum struct {
	sum     uint64
	isIncomplete bool // A piece was not read.
}

var castagnoliTable = crc32.MakeTable(crc32.Castagnoli)

// sumOf joins the two checksums that processors compute at the speed of memory.
func sumOf(plain []byte) uint64 {
	return uint64(crc32.Checksum(plain, castagnoliTable))<<32 | uint64(crc32.ChecksumIEEE(plain))
}

// add adds a file's next piece, which has this position in its part.
func (c *contentSum) add(chunk sealedPart, i int) {
	const fnvPrime = 1099511628211
	if i < len(chunk.sums) {
		c.sum ^= chunk.sums[i]
	} else if !chunk.isHole {
		c.isIncomplete = true
	}
	c.sum *= fnvPrime
}

// Fill makes a volume hold a tree, and returns missing parts as Open does. From the second time on, it leaves alone what no tree had.
// A root of "" stands for an empty tree. `by` is the stamp of entries that have none; without it, they count as changed.
func (f *Folder) RestoreVolume(ctx context.Context, key *Key, store *Store, root, defaultStamp string) (missing []string, err error) {
	if root == f.lastRoot() {
		return nil, nil
	}
	var roots []string
	if root != "" {
		roots = append(roots, root)
	}
	if missing, err = f.Restore(ctx, key, store, roots); err != nil || len(missing) > 0 {
		return missing, err
	}
	if err := f.Adopt(key, store, roots...); err != nil {
		return nil, err
	}
	trees, _, err := store.readTrees(key, roots)
	if err != nil {
		return nil, err
	}
	f.lock.Lock()
	defer f.lock.Unlock()
	f.root, f.entries = root, map[string]stamped{}
	for _, index := range trees {
		index.forEachEntry(func(name string, entry stamped, _ *string, _ *treeFile) {
			entry.savedBy = cmp.Or(entry.savedBy, defaultStamp)
			f.entries[name] = entry
		})
	}
	return nil, nil
}

func (f *Folder) lastRoot() string {
	f.lock.Lock()
	defer f.lock.Unlock()
	return f.root
}

// formerPlaces returns the places of a volume's last tree, or nil if the folder has had none.
func (f *Folder) lastTreePaths() places {
	if f.entries == nil {
		return nil
	}
	former := places{}
	for name, entry := range f.entries {
		former.take(name, entry.kind != 'd')
	}
	return former
}

// sendNothing ends the snapshot of a folder that is empty, or must not be kept.
func (f *Folder) sendNothing(out io.Writer) error {
	f.root = ""
	clear(f.entries)
	return writeFrame(out, nothing, 0, nil)
}
