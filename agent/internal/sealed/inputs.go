package sealed

import (
	"context"
	"fmt"
	"path"
	"slices"
)

// Inputs is a folder that holds one tree after the other.
type Inputs struct {
	Dir    string
	Rank   int    // The worker's, in the run. The folder has only its share of split inputs.
	places places // Of the last tree.
}

// Open makes the folder hold a tree, as the function Open does. From the second tree on, it writes only what differs, and
// leaves alone what commands have added. A root of "" stands for an empty tree.
func (i *Inputs) Open(ctx context.Context, key *Key, store *Store, root string, keep ...string) (missing []string, err error) {
	name := fmt.Sprint(i.Dir, root, i.Rank)
	var want *union
	if work := store.unpacking.Load(); work != nil && work.name == name {
		want = work.unions[0] // Millions of entries must not be in memory twice.
	} else if want, missing, err = i.read(key, store, root, keep); err != nil || len(missing) > 0 {
		return missing, err
	}
	if missing, err = unpack(ctx, name, key, store, want); err == nil && len(missing) == 0 {
		i.places = want.places
	}
	return missing, err
}

// read returns what the folder must hold, or the names of the parts that are missing to tell that.
func (i *Inputs) read(key *Key, store *Store, root string, keep []string) (want *union, missing []string, err error) {
	index := &tree{}
	if root != "" {
		if index, missing, err = store.readTree(key, root); err != nil || len(missing) > 0 {
			return nil, missing, err
		}
	}
	folders := index.keepShare(i.Rank)
	want = unionOf([]*tree{index}, i.Dir, keep...)
	for _, name := range folders {
		want.places.take(name, false)
	}
	want.former = i.places
	return want, nil, nil
}

// keepShare removes the entries that are for other workers. It returns their folders, which all workers have: many loaders number
// their classes by them.
func (t *tree) keepShare(rank int) (folders []string) {
	isOthers := func(name string, only *int32) bool {
		if only == nil || int(*only) == rank {
			return false
		}
		if folder := path.Dir(name); folder != "." && (len(folders) == 0 || folders[len(folders)-1] != folder) {
			folders = append(folders, folder)
		}
		return true
	}
	t.Files = slices.DeleteFunc(t.Files, func(file *treeFile) bool { return isOthers(file.Path, file.Rank) })
	t.Links = slices.DeleteFunc(t.Links, func(link treeLink) bool { return isOthers(link.Path, link.Rank) })
	return folders
}
