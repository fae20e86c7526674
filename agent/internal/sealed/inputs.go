package sealed

import (
	"context"
	"fmt"
	"hash/fnv"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Inputs is a folder that holds one tree after the other.
type Inputs struct {
	Dir    string
	Rank   int    // The worker's, in the run. The folder has only its share of split inputs.
	paths places // Of the last tree.
	// contents has a sorted hash for each file of the last tree, and nextContents for the tree that is being opened.
	contentHashes, nextContentHashes []uint64
	// Others has the places of trees with keys of their own.
	Others  []string
	removed map[string]bool // By Folder.RollBack.
}

// Open makes the folder hold a tree, as the function Open does. From the second tree on, it writes only what differs, and
// leaves alone what commands have added. A root of "" stands for an empty tree.
func (i *Inputs) Open(ctx context.Context, key *Key, store *Store, root string, keep ...string) (missing []string, err error) {
	name := fmt.Sprint(i.Dir, root, i.Rank)
	var desired *union
	if job := store.unpacking.Load(); job != nil && job.id == name {
		desired = job.unions[0] // Millions of entries must not be in memory twice.
	} else if desired, missing, err = i.readDesiredContent(key, store, root, keep); err != nil || len(missing) > 0 {
		return missing, err
	}
	if missing, err = unpack(ctx, name, key, store, desired); err == nil && len(missing) == 0 {
		i.paths, i.contentHashes = desired.places, i.nextContentHashes
	}
	return missing, err
}

// Reopen writes the inputs again that Folder.RollBack has removed, and returns missing parts as Open does.
func (i *Inputs) Reopen(ctx context.Context, key *Key, store *Store, root string) (missing []string, err error) {
	if len(i.removed) == 0 {
		return nil, nil
	}
	index, missing, err := store.readTree(key, root)
	if err != nil || len(missing) > 0 {
		return missing, err
	}
	index.filterByRank(i.Rank)
	desired := unionOf([]*tree{index.only(func(entry location) bool { return i.removed[entry.path] })}, i.Dir)
	desired.former = places{}
	if missing, err = unpack(ctx, fmt.Sprint("again ", i.Dir, root), key, store, desired); err == nil && len(missing) == 0 {
		i.removed = nil
	}
	return missing, err
}

// isKept tells whether an entry must stay, because Reopen could not bring it back.
func (i *Inputs) mustSurviveRollback(name string, info fs.FileInfo) bool {
	isFile, isInput := i.paths[name]
	return isInput && !isFile && info.IsDir() ||
		slices.ContainsFunc(i.Others, func(other string) bool { return strings.HasPrefix(name+"/", other+"/") })
}

func (i *Inputs) recordRemoved(name string) {
	if !i.paths[name] {
		return
	}
	if i.removed == nil {
		i.removed = map[string]bool{}
	}
	i.removed[name] = true
}

// read returns what the folder must hold, or the names of the parts that are missing to tell that.
func (i *Inputs) readDesiredContent(key *Key, store *Store, root string, keep []string) (desired *union, missing []string, err error) {
	index := &tree{}
	if root != "" {
		if index, missing, err = store.readTree(key, root); err != nil || len(missing) > 0 {
			return nil, missing, err
		}
	}
	folders := index.filterByRank(i.Rank)
	desired = unionOf([]*tree{index}, i.Dir, keep...)
	for _, name := range folders {
		desired.places.take(name, false)
	}
	desired.former, desired.edited, i.nextContentHashes = i.paths, map[string]bool{}, make([]uint64, 0, len(desired.files))
	for name, file := range desired.files {
		content := contentHash(file)
		if _, isSame := slices.BinarySearch(i.contentHashes, content); !isSame && i.paths[name] {
			desired.edited[name] = true
		}
		i.nextContentHashes = append(i.nextContentHashes, content)
	}
	slices.Sort(i.nextContentHashes)
	return desired, nil, nil
}

// contentHash covers a file's path and the ranges of parts that hold it. A part's name follows from its bytes.
func contentHash(file *treeFile) uint64 {
	hash := fnv.New64a()
	fmt.Fprintln(hash, file.Path)
	for _, piece := range file.Parts {
		fmt.Fprintln(hash, file.names[piece[0]], piece[1], piece[2])
	}
	return hash.Sum64()
}

// keepShare removes the entries that are for other workers. It returns their folders, which all workers have: many loaders number
// their classes by them.
func (t *tree) filterByRank(rank int) (folders []string) {
	isForOtherRank := func(name string, only *int32) bool {
		if only == nil || int(*only) == rank {
			return false
		}
		if folder := path.Dir(name); folder != "." && (len(folders) == 0 || folders[len(folders)-1] != folder) {
			folders = append(folders, folder)
		}
		return true
	}
	t.Files = slices.DeleteFunc(t.Files, func(file *treeFile) bool { return isForOtherRank(file.Path, file.Rank) })
	t.Links = slices.DeleteFunc(t.Links, func(link treeLink) bool { return isForOtherRank(link.Path, link.Rank) })
	return folders
}
