package sealed

import (
	"cmp"
	"context"
	"hash/crc32"
	"io"
	"strconv"
)

// Each file, symlink and folder in a volume carries a version stamp: the ID of the snapshot that last changed
// it. The client uses these IDs to merge snapshots (see packages/client/src/data/volumes/merge.ts). They are
// unrelated to the type stamp in file_version.go.

// stamped describes a file, symlink or folder as of the volume's latest snapshot.
type stamped struct {
	entryAttributes
	mtime int64
	// version identifies the file on disk that the snapshot read. It is 0 for a restored file.
	version uint64
	// restoredFrom is the entryHash of a restored file.
	restoredFrom uint64
	// savedBy is the ID of the snapshot that last changed the entry.
	savedBy  string
	checksum string
}

// entryAttributes holds the metadata that is compared between snapshots. An entry counts as unchanged if all
// these fields match, and so does either its version or its checksum.
type entryAttributes struct {
	// kind is 'f' for a file, 'l' for a symlink and 'd' for a folder.
	kind byte
	// isPartial marks a half-written file. Such a file is never restored, so its completed version must count
	// as a change.
	isPartial bool
	// mode holds the permission bits that the entry gets when it is restored.
	mode   uint32
	size   int64
	target string
}

// forEachEntry calls visit for every file, symlink and folder. by points to the entry's By field, the ID of
// the snapshot that last changed the entry. file is nil for symlinks and folders.
func (t *tree) forEachEntry(visit func(name string, current stamped, by *string, file *treeFile)) {
	for _, file := range t.Files {
		attributes := entryAttributes{
			kind:      'f',
			isPartial: isLegacyPartialFile(file),
			mode:      file.attributes().exactMode(),
			size:      file.Size,
		}
		visit(file.Path, stamped{entryAttributes: attributes, mtime: file.MTime, savedBy: file.By, checksum: file.Sum}, &file.By, file)
	}
	for i, link := range t.Links {
		visit(
			link.Path,
			stamped{kind: 'l', target: link.Target, savedBy: link.By},
			&t.Links[i].By,
			nil,
		)
	}
	for i, folder := range t.Folders {
		visit(
			folder.Path,
			stamped{kind: 'd', mode: folder.attributes().exactMode(), savedBy: folder.By},
			&t.Folders[i].By,
			nil,
		)
	}
}

// stamp sets the By field of each changed entry in index to the given snapshot ID. Unchanged entries keep
// their earlier ID, as do files that were rewritten with the same bytes.
func (c *Capturer) stamp(index *tree, stamp string) *tree {
	if stamp == "" {
		return index
	}
	entries := make(map[string]stamped, len(c.folder.saved.entries))
	index.forEachEntry(func(name string, current stamped, by *string, file *treeFile) {
		last, isKnown := c.folder.saved.entries[name]
		isKnown = isKnown && last.entryAttributes == current.entryAttributes
		isUntouched := true
		if file != nil && file.earlier == nil {
			current.version = hashOf(file.listed, file.variant)
			// Renaming a folder can bring another restored file to this path without changing its ctime.
			isUntouched = current.version == last.version ||
				last.version == 0 && c.folder.provenance.isMatch(file.listed, last.restoredFrom)
		} else if file != nil {
			current.version, current.restoredFrom = last.version, last.restoredFrom
			isUntouched = last.mtime == current.mtime
		}
		if isKnown && isUntouched {
			current.savedBy, current.checksum = last.savedBy, last.checksum
		} else if file != nil && file.earlier == nil && !file.content.isIncomplete {
			current.checksum = strconv.FormatUint(file.content.sum, 36)
			if isKnown && current.checksum == last.checksum {
				current.savedBy = last.savedBy
			}
		}
		current.savedBy = cmp.Or(current.savedBy, stamp)
		*by, entries[name] = current.savedBy, current
		if file != nil {
			file.Sum = current.checksum
		}
	})
	c.folder.saved.entries = entries
	return index
}

// contentSum is a checksum of a file's plaintext, which shows whether two runs wrote the same bytes even
// under different keys. It is not cryptographically secure.
type contentSum struct {
	sum uint64
	// isIncomplete is true if a piece of the file was not read, which makes the checksum unusable.
	isIncomplete bool
}

var castagnoliTable = crc32.MakeTable(crc32.Castagnoli)

// sumOf builds a 64-bit checksum from CRC-32C and CRC-32, both of which are hardware-accelerated.
func sumOf(plain []byte) uint64 {
	return uint64(crc32.Checksum(plain, castagnoliTable))<<32 | uint64(crc32.ChecksumIEEE(plain))
}

// add mixes the chunk's i-th piece into the file's checksum.
func (c *contentSum) add(chunk sealedPart, i int) {
	const fnvPrime = 1099511628211
	if i < len(chunk.sums) {
		c.sum ^= chunk.sums[i]
	} else if !chunk.isHole {
		c.isIncomplete = true
	}
	c.sum *= fnvPrime
}

// RestoreVolume unpacks a snapshot into a volume, or returns the chunks that are still missing. root is the
// snapshot's hash, or "" for an empty volume. Restoring a volume again keeps local files that were never part
// of a snapshot.
//
// defaultStamp is the snapshot ID to assume for entries that do not record which snapshot last changed them.
// If defaultStamp is empty, the next snapshot treats those entries as changed.
func (r *Restorer) RestoreVolume(
	ctx context.Context,
	key *Key,
	store *Store,
	root, defaultStamp string,
) (missing []string, err error) {
	if root == r.folder.lastRoot() {
		return nil, nil
	}
	var roots []string
	if root != "" {
		roots = append(roots, root)
	}
	if missing, err = r.Restore(ctx, key, store, roots); err != nil || len(missing) > 0 {
		return missing, err
	}
	if err := r.Adopt(key, store, roots...); err != nil {
		return nil, err
	}
	trees, _, err := store.readTrees(key, roots)
	if err != nil {
		return nil, err
	}
	r.folder.lock.Lock()
	defer r.folder.lock.Unlock()
	r.folder.saved.root, r.folder.saved.entries = root, map[string]stamped{}
	for _, index := range trees {
		index.forEachEntry(func(name string, entry stamped, _ *string, file *treeFile) {
			if file != nil {
				entry.restoredFrom = file.entryHash(index.Parts)
			}
			entry.savedBy = cmp.Or(entry.savedBy, defaultStamp)
			r.folder.saved.entries[name] = entry
		})
	}
	return nil, nil
}

// lastRoot returns the hash of the snapshot that the volume last restored or saved.
func (f *Folder) lastRoot() string {
	f.lock.Lock()
	defer f.lock.Unlock()
	return f.saved.root
}

// lastTreePaths returns the paths in the snapshot that the volume last restored or saved, or nil if there has
// been none.
func (r *saveRecord) lastTreePaths() places {
	if r.entries == nil {
		return nil
	}
	former := places{}
	for name, entry := range r.entries {
		former.take(name, entry.kind != 'd')
	}
	return former
}

// sendNothing tells the receiver that there is no snapshot, because the folder is empty or must not be saved.
func (c *Capturer) sendNothing(out io.Writer) error {
	c.folder.saved.root = ""
	clear(c.folder.saved.entries)
	return writeFrame(out, nothing, 0, nil)
}
