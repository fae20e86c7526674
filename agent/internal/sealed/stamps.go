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
	shape
	mtime   int64
	by, sum string
}

// shape is what must be equal for an entry to be unchanged, beside its date or its content.
type shape struct {
	kind   byte
	isHalf bool   // No run gets it, so it is new once it is whole.
	mode   uint32 // As it is restored.
	size   int64
	target string
}

// eachEntry visits files, links and folders. `by` points to the entry's stamp, and `file` is nil for what is no file.
func (t *tree) eachEntry(visit func(name string, now stamped, by *string, file *treeFile)) {
	for _, file := range t.Files {
		form := shape{kind: 'f', isHalf: isReleasedHalf(file), mode: uint32(file.rights()), size: file.Size}
		visit(file.Path, stamped{form, file.MTime, file.By, file.Sum}, &file.By, file)
	}
	for at, link := range t.Links {
		visit(link.Path, stamped{shape: shape{kind: 'l', target: link.Target}, by: link.By}, &t.Links[at].By, nil)
	}
	for at, folder := range t.Folders {
		visit(folder.Path, stamped{shape: shape{kind: 'd', mode: folder.Mode | 0o700}, by: folder.By}, &t.Folders[at].By, nil)
	}
}

// stamp gives the changed entries of a snapshot a new stamp, and the others their old one. Writing the same bytes again is no change.
func (f *Folder) stamp(index *tree, stamp string) *tree {
	if stamp == "" {
		return index
	}
	entries := make(map[string]stamped, len(f.entries))
	index.eachEntry(func(name string, now stamped, by *string, file *treeFile) {
		last, isKnown := f.entries[name]
		if isKnown = isKnown && last.shape == now.shape; isKnown && last.mtime == now.mtime {
			now = last
		} else if file != nil && file.earlier == nil && !file.content.hasGaps {
			if now.sum = strconv.FormatUint(file.content.sum, 36); isKnown && now.sum == last.sum {
				now.by = last.by
			}
		}
		now.by = cmp.Or(now.by, stamp)
		if *by, entries[name] = now.by, now; file != nil {
			file.Sum = now.sum
		}
	})
	f.entries = entries
	return index
}

// contentSum tells whether two runs have written the same bytes, also under different keys. It is no protection against forgery.
type contentSum struct {
	sum     uint64
	hasGaps bool // A piece was not read.
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sumOf joins the two checksums that processors compute at the speed of memory.
func sumOf(plain []byte) uint64 {
	return uint64(crc32.Checksum(plain, castagnoli))<<32 | uint64(crc32.ChecksumIEEE(plain))
}

// add adds a file's next piece, which has this position in its part.
func (c *contentSum) add(part sealedPart, at int) {
	const fnvPrime = 1099511628211
	if at < len(part.sums) {
		c.sum ^= part.sums[at]
	} else if !part.isHole {
		c.hasGaps = true
	}
	c.sum *= fnvPrime
}

// Fill makes a volume hold a tree, and returns missing parts as Open does. From the second time on, it leaves alone what no tree had.
// A root of "" stands for an empty tree. `by` is the stamp of entries that have none; without it, they count as changed.
func (f *Folder) Fill(ctx context.Context, key *Key, store *Store, root, by string) (missing []string, err error) {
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
		index.eachEntry(func(name string, entry stamped, _ *string, _ *treeFile) {
			entry.by = cmp.Or(entry.by, by)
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
func (f *Folder) formerPlaces() places {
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
