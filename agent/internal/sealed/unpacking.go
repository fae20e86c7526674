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
	name   string // Tells a repeated order from another one.
	key    *Key
	unions []*union

	writing sync.RWMutex // Each part holds it for reading. It guards the next field.
	closed  bool

	lock  sync.Mutex
	parts map[string][]stretch // That are not written yet.
}

// unpack makes the folder of each union hold it, as Open does. It reads a part once, also if several unions need it. Without a name,
// it changes no file until all parts are in the store.
func unpack(ctx context.Context, name string, key *Key, store *Store, unions ...*union) (missing []string, err error) {
	work := store.unpacking.Load()
	if work == nil || work.name != name || name == "" {
		store.unpacking.Swap(nil).close()
		work = &unpacking{name: name, key: key, unions: unions, parts: map[string][]stretch{}}
		if missing, err = work.begin(store); err != nil || len(missing) > 0 {
			work.close()
			return missing, err
		}
		store.unpacking.Store(work)
	}
	work.writing.Lock() // A part that is being written may still fail.
	wanted := work.wanted()
	work.writing.Unlock()
	missing = store.lacks(wanted)
	here := slices.DeleteFunc(wanted, func(name string) bool { _, isMissing := slices.BinarySearch(missing, name); return isMissing })
	for _, failed := range inOrder(here, func(name string) error { return errors.Join(ctx.Err(), store.unpackOne(work, name)) }) {
		if failed != nil {
			store.unpacking.Swap(nil).close()
			return nil, failed
		}
	}
	if len(missing) > 0 {
		return missing, nil
	}
	store.unpacking.Swap(nil).close()
	for _, want := range unions {
		for _, name := range want.parts {
			store.remove(name) // Also parts of files that were already in place.
		}
	}
	return nil, nil
}

// begin removes what the folders must not have, and makes everything that needs no part.
func (w *unpacking) begin(store *Store) (missing []string, err error) {
	for _, want := range w.unions {
		if want.root, err = os.OpenRoot(want.dir); err != nil {
			return nil, err
		}
		if err := want.clean(want.root); err != nil {
			return nil, err
		}
		want.addStretches(w.parts)
	}
	if w.name == "" {
		if missing = store.lacks(w.wanted()); len(missing) > 0 {
			return missing, nil
		}
	}
	for _, want := range w.unions {
		if err := want.begin(want.root); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (w *unpacking) wanted() []string {
	w.lock.Lock()
	defer w.lock.Unlock()
	return slices.Sorted(maps.Keys(w.parts))
}

func (w *unpacking) wants(name string) bool {
	if w == nil {
		return false
	}
	w.lock.Lock()
	defer w.lock.Unlock()
	return w.parts[name] != nil
}

// write decrypts a part in place, and writes it into its files.
func (w *unpacking) write(name string, part []byte) error {
	w.writing.RLock()
	defer w.writing.RUnlock()
	if w.closed {
		return nil
	}
	plain, err := w.key.Open(part)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	w.lock.Lock()
	stretches := w.parts[name]
	delete(w.parts, name)
	w.lock.Unlock()
	isHole := isZero(plain) // A sparse file may use this part thousands of times.
	for at, stretch := range stretches {
		if err := stretch.write(plain, isHole); err != nil {
			w.lock.Lock()
			defer w.lock.Unlock()
			w.parts[name] = stretches[at:]
			return fmt.Errorf("%s: %w", stretch.file.Path, err)
		}
	}
	return nil
}

func (w *unpacking) close() {
	if w == nil {
		return
	}
	w.writing.Lock()
	defer w.writing.Unlock()
	w.closed = true
	for _, want := range w.unions {
		if want.root != nil {
			want.root.Close()
		}
	}
}
