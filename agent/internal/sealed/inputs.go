package sealed

import "context"

// Inputs is a folder that holds one tree after the other.
type Inputs struct {
	Dir    string
	places places // Of the last tree.
}

// Open makes the folder hold a tree, as the function Open does. From the second tree on, it writes only what differs, and
// leaves alone what commands have added. A root of "" stands for an empty tree.
func (i *Inputs) Open(ctx context.Context, key *Key, store *Store, root string, keep ...string) (missing []string, err error) {
	var trees []*tree
	if root != "" {
		if trees, missing, err = store.readTrees(key, []string{root}); err != nil || len(missing) > 0 {
			return missing, err
		}
	}
	want := unionOf(trees, i.Dir, keep...)
	want.former = i.places
	if missing, err = unpack(ctx, i.Dir+root, key, store, want); err == nil && len(missing) == 0 {
		i.places = want.places
	}
	return missing, err
}
