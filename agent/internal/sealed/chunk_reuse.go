package sealed

import (
	"cmp"
	"os"
	"slices"
)

// Adopt records which chunks hold the files that were just restored, so that the next snapshot can reuse
// those chunks instead of reading unchanged files again. roots holds the hashes of the restored snapshots.
func (r *Restorer) Adopt(key *Key, store *Store, roots ...string) error {
	r.folder.lock.Lock()
	defer r.folder.lock.Unlock()
	trees, missing, err := store.readTrees(key, roots)
	if err != nil || len(missing) > 0 {
		return err
	}
	root, err := os.OpenRoot(r.folder.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	r.folder.saved.chunks = map[identity]sealedPart{}
	for _, index := range trees {
		r.reuseChunksOf(index, root)
	}
	return nil
}

func (r *Restorer) reuseChunksOf(index *tree, root *os.Root) {
	add := func(number int64, pieces []piece) {
		chunk := sealedPart{identity: identityOf(pieces), name: index.Parts[number], size: headBytes + tagBytes}
		for _, piece := range pieces {
			chunk.lengths = append(chunk.lengths, piece.length)
			chunk.size += int(piece.length)
		}
		r.folder.saved.chunks[chunk.identity] = chunk
	}
	type positionedPiece struct {
		piece
		chunkOffset int64
	}
	shared := map[int64][]positionedPiece{}
	for _, saved := range index.all().Files {
		info, err := root.Lstat(saved.Path)
		if err != nil || saved.Unfinished || !r.folder.provenance.isMatch(stampOf(info), saved.entryHash(index.Parts)) {
			continue
		}
		file := fileOf(root, saved.location(), info)
		offset := int64(0)
		for _, extent := range saved.Parts {
			if file.Size < ownParts {
				shared[extent[0]] = append(
					shared[extent[0]],
					positionedPiece{piece{file, offset, extent[2]}, extent[1]},
				)
			} else if extent[1] == 0 {
				add(extent[0], []piece{{file, offset, extent[2]}})
			}
			offset += extent[2]
		}
	}
	for number, all := range shared {
		slices.SortFunc(all, func(a, b positionedPiece) int { return cmp.Compare(a.chunkOffset, b.chunkOffset) })
		var pieces []piece
		end := int64(0)
		for _, candidate := range all {
			// Only contiguous pieces count. A gap means that the chunk also holds data of other files.
			if candidate.chunkOffset == end {
				pieces = append(pieces, candidate.piece)
				end += candidate.length
			}
		}
		add(number, pieces)
	}
}
