package sealed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
)

// unpacking is a restore in progress. Chunks that arrive while it is active are decrypted straight into their
// files, without being stored first.
type unpacking struct {
	// id identifies the request, so that repeating it resumes this restore instead of starting another.
	id  string
	key *Key
	// unions holds the desired content of each destination folder.
	unions []*union
	// catalog is nil unless other workers may fetch the chunks.
	catalog *catalog

	// closeLock guards closed. It is read-locked while a chunk is being written.
	closeLock sync.RWMutex
	closed    bool

	lock sync.Mutex
	// pendingChunks maps each chunk that is yet to be written to the file ranges that it fills.
	pendingChunks map[string][]stretch
}

// unpack fills each destination folder in unions, or returns the chunks that are still missing. Each chunk is
// read only once.
//
// name identifies the restore, so that another call with the same name resumes it. If name is empty, no file
// is written until all chunks are in the store.
func unpack(ctx context.Context, name string, key *Key, store *Store, unions ...*union) (missing []string, err error) {
	job := store.unpacking.Load()
	if job == nil || job.id != name || name == "" {
		store.unpacking.Swap(nil).close()
		job = &unpacking{id: name, key: key, unions: unions, pendingChunks: map[string][]stretch{}}
		if missing, err = job.prepareFolders(store); err != nil || len(missing) > 0 {
			job.close()
			return missing, err
		}
		job.catalog = store.catalog.Load()
		job.catalog.add(key, unions)
		store.unpacking.Store(job)
	}
	// Taking closeLock waits for chunk writes in progress. A failed write puts its chunk back in
	// pendingChunks.
	job.closeLock.Lock()
	wanted := job.pendingChunkNames()
	job.closeLock.Unlock()
	missing = store.lacks(wanted)
	available := slices.DeleteFunc(wanted, func(name string) bool {
		_, isMissing := slices.BinarySearch(missing, name)
		return isMissing
	})
	unpackChunk := func(name string) error { return errors.Join(ctx.Err(), store.unpackOne(job, name)) }
	for _, unpackErr := range inOrder(available, unpackChunk) {
		if unpackErr != nil {
			store.unpacking.Swap(nil).close()
			return nil, unpackErr
		}
	}
	if len(missing) > 0 {
		return missing, nil
	}
	defer store.unpacking.Swap(nil).close()
	for i, desired := range job.unions {
		if err := errors.Join(desired.makeHardLinks(), desired.setDefaultDates()); err != nil {
			return nil, err
		}
		// If this call has resumed the restore, the caller's union does not know what was written.
		*unions[i] = *desired
		for _, name := range desired.parts {
			// Delete every content chunk from the store, including those of files that were already up to
			// date.
			store.remove(name)
		}
	}
	return nil, nil
}

// prepareFolders deletes unwanted entries from the destination folders, and creates the entries that need no
// chunk data, such as subfolders and symlinks.
func (w *unpacking) prepareFolders(store *Store) (missing []string, err error) {
	for _, desired := range w.unions {
		if desired.root, err = os.OpenRoot(desired.dir); err != nil {
			return nil, err
		}
		if err := desired.clean(desired.root); err != nil {
			return nil, err
		}
		desired.addStretches(w.pendingChunks)
	}
	if w.id == "" {
		missing = store.lacks(w.pendingChunkNames())
		if len(missing) > 0 {
			return missing, nil
		}
	}
	for _, desired := range w.unions {
		if err := desired.begin(desired.root); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (w *unpacking) pendingChunkNames() []string {
	w.lock.Lock()
	defer w.lock.Unlock()
	return slices.Sorted(maps.Keys(w.pendingChunks))
}

// wants reports whether the restore is still waiting for the named chunk.
func (w *unpacking) wants(name string) bool {
	if w == nil {
		return false
	}
	w.lock.Lock()
	defer w.lock.Unlock()
	return w.pendingChunks[name] != nil
}

// write decrypts a chunk in place, and writes the plaintext to the files that use the chunk.
func (w *unpacking) write(name string, chunk []byte) error {
	w.closeLock.RLock()
	defer w.closeLock.RUnlock()
	if w.closed {
		return nil
	}
	w.catalog.noteReceived(name, chunk)
	plain, err := w.key.Open(chunk)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	w.lock.Lock()
	extents := w.pendingChunks[name]
	delete(w.pendingChunks, name)
	w.lock.Unlock()
	// Check for zeros only once, because a sparse file may use the same chunk thousands of times.
	isHole := isZero(plain)
	for i, extent := range extents {
		if err := extent.write(plain, isHole); err != nil {
			w.lock.Lock()
			defer w.lock.Unlock()
			w.pendingChunks[name] = extents[i:]
			return fmt.Errorf("%s: %w", extent.file.Path, err)
		}
	}
	return nil
}

func (w *unpacking) close() {
	if w == nil {
		return
	}
	w.closeLock.Lock()
	defer w.closeLock.Unlock()
	w.closed = true
	for _, desired := range w.unions {
		if desired.root != nil {
			desired.root.Close()
		}
	}
}
