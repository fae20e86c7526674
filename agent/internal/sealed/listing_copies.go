package sealed

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"slices"
)

// clone returns a copy of the listing that a snapshot may change while sending it. The copy shares the
// original's open folders and held files, so only the original must be closed.
func (l *listing) clone() *listing {
	copied := *l
	copied.Files = make([]*treeFile, len(l.Files))
	for i, file := range l.Files {
		copied.Files[i] = new(*file)
		copied.Files[i].Parts = slices.Clone(file.Parts)
	}
	copied.Links, copied.Folders = slices.Clone(l.Links), slices.Clone(l.Folders)
	copied.Skipped, copied.isLeftover = slices.Clone(l.Skipped), maps.Clone(l.isLeftover)
	copied.deleted, copied.specials = slices.Clone(l.deleted), slices.Clone(l.specials)
	return &copied
}

// remove deletes the entries for which drop returns true.
func (l *listing) remove(drop func(location) bool) {
	rest := l.only(func(entry location) bool { return !drop(entry) })
	l.Files, l.Links, l.Folders, l.deleted = rest.Files, rest.Links, rest.Folders, rest.deleted
	l.specials = slices.DeleteFunc(slices.Clone(l.specials), drop)
}

// writeFingerprint writes a digest of everything that affects the listing's index. The order of the entries
// does not matter, because their hashes are added up.
func (l *listing) writeFingerprint(w io.Writer) {
	var sum [sha256.Size / 8]uint64
	var line []byte
	add := func(fields ...any) {
		line = fmt.Appendln(line[:0], fields...)
		digest := sha256.Sum256(line)
		for i := range sum {
			sum[i] += binary.LittleEndian.Uint64(digest[8*i:])
		}
	}
	for _, file := range l.Files {
		add(file.location(), file.listed, file.Mode, file.variant)
	}
	for _, link := range l.Links {
		add(link)
	}
	for _, folder := range l.Folders {
		add(folder, l.filled[folder.location()])
	}
	for _, entry := range l.deleted {
		add(entry)
	}
	for _, entry := range l.Skipped {
		add(entry)
	}
	fmt.Fprintln(w, sum, l.Unnamed)
}
