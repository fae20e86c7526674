package sealed

import (
	"cmp"
	"os"
	"slices"
)

// Adopt lets the next snapshot name the parts of trees that were just restored, without reading unchanged files again.
func (f *Folder) Adopt(key *Key, store *Store, names ...string) error {
	f.lock.Lock()
	defer f.lock.Unlock()
	trees, missing, err := store.readTrees(key, names)
	if err != nil || len(missing) > 0 {
		return err
	}
	root, err := os.OpenRoot(f.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	f.parts = map[identity]sealedPart{}
	for _, index := range trees {
		f.adopt(index, root)
	}
	return nil
}

func (f *Folder) adopt(index *tree, root *os.Root) {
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
		if err != nil || saved.Unfinished || info.Size() != saved.Size || info.ModTime().UnixMilli() != saved.MTime {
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
}
