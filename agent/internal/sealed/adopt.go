package sealed

import (
	"cmp"
	"os"
	"slices"
)

// Adopt lets the next snapshot name the parts of a tree that was just restored, without reading unchanged files again.
func (f *Folder) Adopt(key *Key, store *Store, name string) error {
	f.lock.Lock()
	defer f.lock.Unlock()
	index, missing, err := store.readTree(key, name)
	if err != nil || len(missing) > 0 {
		return err
	}
	root, err := os.OpenRoot(f.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	f.parts = map[identity]sealedPart{}
	add := func(number int64, pieces []piece) {
		part := sealedPart{identity: identityOf(pieces), name: index.Parts[number], size: headBytes + tagBytes}
		for _, piece := range pieces {
			part.lengths, part.size = append(part.lengths, piece.length), part.size+int(piece.length)
		}
		f.parts[part.identity] = part
	}
	type placed struct {
		piece
		at int64
	}
	shared := map[int64][]placed{}
	for _, saved := range index.Files {
		info, err := root.Lstat(saved.Path)
		if err != nil || saved.Unfinished {
			continue
		}
		file, offset := fileOf(root, saved.location(), info), int64(0)
		for _, stretch := range saved.Parts {
			if file.Size < ownParts {
				shared[stretch[0]] = append(shared[stretch[0]], placed{piece{file, offset, stretch[2]}, stretch[1]})
			} else if stretch[1] == 0 {
				add(stretch[0], []piece{{file, offset, stretch[2]}})
			}
			offset += stretch[2]
		}
	}
	for number, all := range shared {
		slices.SortFunc(all, func(a, b placed) int { return cmp.Compare(a.at, b.at) })
		var pieces []piece
		end := int64(0)
		for _, one := range all {
			if one.at == end { // With a gap, the part has other content than these files alone.
				pieces, end = append(pieces, one.piece), end+one.length
			}
		}
		add(number, pieces)
	}
	return nil
}
