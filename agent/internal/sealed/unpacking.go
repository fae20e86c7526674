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

// unpacking is the work of making folders hold their unions. Parts that come meanwhile go straight into their files.
type unpacking struct {
	id   string // Tells a repeated order from another one.
	key    *Key
	unions []*union

	closeLock sync.RWMutex // Each part holds it for reading. It guards the next field.
	closed  bool

	lock  sync.Mutex
	pendingChunks map[string][]stretch // That are not written yet.
}

// unpack makes the folder of each union hold it, as Open does. It reads a part once, also if several unions need it. Without a name,
// it changes no file until all parts are in the store.
func unpack(ctx context.Context, name string, key *Key, store *Store, unions ...*union) (missing []string, err error) {
	job := store.unpacking.Load()
	if job == nil || job.id != name || name == "" {
		store.unpacking.Swap(nil).close()
		job = &unpacking{id: name, key: key, unions: unions, pendingChunks: map[string][]stretch{}}
		if missing, err = job.prepareFolders(store); err != nil || len(missing) > 0 {
			job.close()
			return missing, err
		}
		store.unpacking.Store(job)
	}
	job.closeLock.Lock() // A part that is being written may still fail.
	wanted := job.pendingChunkNames()
	job.closeLock.Unlock()
	missing = store.lacks(wanted)
	available := slices.DeleteFunc(wanted, func(name string) bool { _, isMissing := slices.BinarySearch(missing, name); return isMissing })
	for _, unpackErr := range inOrder(available, func(name string) error { return errors.Join(ctx.Err(), store.unpackOne(job, name)) }) {
		if unpackErr != nil {
			store.unpacking.Swap(nil).close()
			return nil, unpackErr
		}
	}
	if len(missing) > 0 {
		return missing, nil
	}
	store.unpacking.Swap(nil).close()
	for _, desired := range unions {
		for _, name := range desired.parts {
			store.remove(name) // Also parts of files that were already in place.
		}
	}
	return nil, nil
}

// begin removes what the folders must not have, and makes everything that needs no part.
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
		if missing = store.lacks(w.pendingChunkNames()); len(missing) > 0 {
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

func (w *unpacking) wants(name string) bool {
	if w == nil {
		return false
	}
	w.lock.Lock()
	defer w.lock.Unlock()
	return w.pendingChunks[name] != nil
}

// write decrypts a part in place, and writes it into its files.
func (w *unpacking) write(name string, chunk []byte) error {
	w.closeLock.RLock()
	defer w.closeLock.RUnlock()
	if w.closed {
		return nil
	}
	plain, err := w.key.Open(chunk)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	w.lock.Lock()
	extents := w.pendingChunks[name]
	delete(w.pendingChunks, name)
	w.lock.Unlock()
	isHole := isZero(plain) // A sparse file may use this part thousands of times.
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
