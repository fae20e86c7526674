package store

import (
	"context"
	"io"
	"maps"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// grantLifetime is how long the daemon's permission for an upload is cached.
const grantLifetime = 2 * time.Second

// uploadTarget identifies the lease for which chunks are uploaded. Rank is the rank of the one worker that
// needs the chunks, or -1 if every worker needs them.
type uploadTarget struct {
	Consumer   string `json:"consumer"`
	TaskID     string `json:"taskId"`
	LeaseIndex int    `json:"index"`
	Rank       int    `json:"rank"`
}

// uploadGrant is the daemon's permission to add up to Bytes bytes to a pin.
type uploadGrant struct {
	Pin       string
	Bytes     int64
	expiresAt time.Time
}

// grantCache remembers the daemon's upload permissions, to avoid one call per chunk.
type grantCache struct {
	lock   sync.Mutex
	grants map[uploadTarget]*uploadGrant
}

// reserveUpload deducts size bytes from an upload's grant, asking the daemon for a new grant if necessary. It
// returns the pin that receives the chunk.
func (s *service) reserveUpload(ctx context.Context, target uploadTarget, size int64) (string, error) {
	cache := &s.grants
	cache.lock.Lock()
	maps.DeleteFunc(cache.grants, func(_ uploadTarget, old *uploadGrant) bool {
		return time.Now().After(old.expiresAt)
	})
	if cached := cache.grants[target]; cached != nil && cached.Bytes >= size {
		defer cache.lock.Unlock()
		cached.Bytes -= size
		return cached.Pin, nil
	}
	cache.lock.Unlock()
	granted := &uploadGrant{expiresAt: time.Now().Add(grantLifetime)}
	if err := s.daemon.call(ctx, "grant", map[string]any{"upload": target, "size": size}, granted); err != nil {
		return "", err
	}
	cache.lock.Lock()
	defer cache.lock.Unlock()
	if cache.grants == nil {
		cache.grants = map[uploadTarget]*uploadGrant{}
	}
	granted.Bytes -= size
	cache.grants[target] = granted
	return granted.Pin, nil
}

// pinIfStored adds an already stored chunk to an upload's pin, which avoids transferring the chunk again.
func (s *service) pinIfStored(ctx context.Context, target uploadTarget, name ChunkID) (isStored bool, err error) {
	pin, err := s.reserveUpload(ctx, target, 0)
	if err != nil {
		return false, err
	}
	missing, err := s.AddToPin(pin, []ChunkID{name})
	return len(missing) == 0, err
}

// storeUploadedChunk stores a chunk if the daemon permits the upload, and counts its traffic.
func (s *service) storeUploadedChunk(
	ctx context.Context,
	target uploadTarget,
	name ChunkID,
	size int64,
	content io.Reader,
) error {
	if size < 0 || size > maxChunkBytes {
		return codedErrorf("MESSAGE_INVALID", "size: got %d, expected at most %d.", size, maxChunkBytes)
	}
	pin, err := s.reserveUpload(ctx, target, size)
	if err == nil {
		err = s.Put(pin, name, size, content)
	}
	if err == nil {
		s.countTraffic(&s.receivedBytes, size)
	}
	return err
}

// handleUpload handles POST, which asks whether the store already has a chunk, and PUT, which uploads it.
func (s *service) handleUpload(
	r *http.Request,
	body io.Reader,
	name ChunkID,
	bearer ticket,
) (isStored bool, err error) {
	query := r.URL.Query()
	target := uploadTarget{Consumer: bearer.consumer, TaskID: query.Get("taskId"), Rank: -1}
	target.LeaseIndex, _ = strconv.Atoi(query.Get("index"))
	if query.Has("rank") {
		target.Rank, _ = strconv.Atoi(query.Get("rank"))
	}
	if r.Method == http.MethodPost {
		return s.pinIfStored(r.Context(), target, name)
	}
	return true, s.storeUploadedChunk(r.Context(), target, name, r.ContentLength, body)
}
