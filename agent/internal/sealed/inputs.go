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

// Inputs manages the task's input folder. In a pod that is reused, it holds the inputs of each run in turn.
type Inputs struct {
	Dir string
	// Rank is the worker's rank in the run. If the inputs are split among workers, it selects this worker's
	// files.
	Rank int
	// paths holds the paths of the most recently unpacked inputs.
	paths places
	// contentHashes holds the contentHash of each current input file, sorted. nextContentHashes is the same
	// for the inputs that are being unpacked.
	contentHashes, nextContentHashes []uint64
	// Others lists the subpaths of Dir whose contents are unpacked separately, with their own encryption
	// keys.
	Others []string
	// removed is the set of input files that Folder.RollBack has deleted, and that Reopen must restore.
	removed map[string]bool
}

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
		i.contentHashes = i.nextContentHashes
	}
	return missing, err
}

// Reopen restores the input files that Folder.RollBack deleted, or returns the chunks that are still missing.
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
	if missing, err = unpack(ctx, fmt.Sprint("again ", i.Dir, root), key, store, desired); err == nil &&
		len(missing) == 0 {
		i.removed = nil
	}
	return missing, err
}

// mustSurviveRollback reports whether an entry must not be deleted, because Reopen could not restore it.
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
	desired.former = i.paths
	desired.edited = map[string]bool{}
	i.nextContentHashes = make([]uint64, 0, len(desired.files))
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

// contentHash hashes a file's path and chunk ranges. Chunks are content-addressed, so the hash changes with
// the file's content.
func contentHash(file *treeFile) uint64 {
	hash := fnv.New64a()
	fmt.Fprintln(hash, file.Path)
	for _, piece := range file.Parts {
		fmt.Fprintln(hash, file.names[piece[0]], piece[1], piece[2])
	}
	return hash.Sum64()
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
