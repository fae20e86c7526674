package sealed

import "sync"

// saveRecord describes the snapshot that a Folder last sent or restored, on which the next one builds. The Capturer
// updates it under the locks below, and the Restorer under the Folder's write lock.
type saveRecord struct {
	// sending allows one snapshot at a time, and guards all fields but chunks.
	sending sync.Mutex
	// copies has the last saved version of each file. The output needs none.
	copies map[location]*savedCopy
	// scratch has an output's entries from the home and temporary folders, the newest snapshot first.
	scratch []*savedScratch
	// root and entries describe a volume's tree.
	root    string
	entries map[string]stamped

	// chunksLock lets Freeze read chunks during a snapshot, which replaces the map but never modifies it.
	chunksLock sync.Mutex
	chunks     map[identity]sealedPart
}

func (r *saveRecord) knownChunks() map[identity]sealedPart {
	r.chunksLock.Lock()
	defer r.chunksLock.Unlock()
	return r.chunks
}

func (r *saveRecord) setKnownChunks(chunks map[identity]sealedPart) {
	r.chunksLock.Lock()
	defer r.chunksLock.Unlock()
	r.chunks = chunks
}
