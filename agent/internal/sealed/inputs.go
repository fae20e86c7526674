package sealed

import (
	"context"
	"fmt"
	"path"
	"slices"
)

// Inputs manages the task's input folder. In a pod that is reused, it holds the inputs of each run in turn.
type Inputs struct {
	Dir string
	// Rank is the worker's rank in the run. If the inputs are split among workers, it selects this worker's
	// files.
	Rank int
	// paths holds the paths of the most recently unpacked inputs.
	paths places
	// unpacked tells which files are still as they were unpacked.
	unpacked matches
}

// Paths returns the entries of the current inputs. The value is false for a folder.
func (i *Inputs) Paths() map[string]bool { return i.paths }

// Open unpacks a run's inputs into the input folder, or returns the chunks that are still missing. root is
// the hash that identifies the inputs, or "" if there are none.
//
// If the folder already holds earlier inputs, only the differences are written. Files that commands have
// added are kept.
func (i *Inputs) Open(
	ctx context.Context,
	key *Key,
	store *Store,
	root string,
	keep ...string,
) (missing []string, err error) {
	name := fmt.Sprint(i.Dir, root, i.Rank)
	var desired *union
	if job := store.unpacking.Load(); job != nil && job.id == name {
		// This call resumes an earlier one. Avoid parsing the file index again, because it may have millions
		// of entries.
		desired = job.unions[0]
	} else if desired, missing, err = i.readDesiredContent(key, store, root, keep); err != nil || len(missing) > 0 {
		return missing, err
	}
	if missing, err = unpack(ctx, name, key, store, desired); err == nil && len(missing) == 0 {
		i.paths = desired.places
		i.unpacked = desired.unpacked()
	}
	return missing, err
}

// readDesiredContent reads the inputs' file index, and returns what the folder should contain. If chunks of
// the index are missing, it returns their names instead.
func (i *Inputs) readDesiredContent(
	key *Key,
	store *Store,
	root string,
	keep []string,
) (desired *union, missing []string, err error) {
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
	desired.former, desired.isMatch, desired.isInputs = i.paths, i.unpacked.has, true
	return desired, nil, nil
}

// filterByRank removes the entries that are meant for other workers, and returns their parent folders. Every
// worker gets those folders, because many data loaders derive class labels from the list of folders.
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
