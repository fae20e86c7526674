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

// grantsLast is how long the daemon's word on an upload holds.
const grantsLast = 2 * time.Second

// upload names the lease for which chunks come. Rank is the only worker that needs them, or -1.
type upload struct {
	Consumer string `json:"consumer"`
	TaskID   string `json:"taskId"`
	Index    int    `json:"index"`
	Rank     int    `json:"rank"`
}

// grant is the daemon's permission to store so many bytes in a pin.
type grant struct {
	Pin   string
	Bytes int64
	until time.Time
}

// uploads remembers the daemon's grants, so that it need not be asked for each chunk.
type uploads struct {
	lock   sync.Mutex
	grants map[upload]*grant
}

// pinFor returns the pin that takes `size` more bytes of an upload, or the daemon's refusal.
func (p *program) pinFor(ctx context.Context, of upload, size int64) (string, error) {
	u := &p.uploads
	u.lock.Lock()
	maps.DeleteFunc(u.grants, func(_ upload, old *grant) bool { return time.Now().After(old.until) })
	if known := u.grants[of]; known != nil && known.Bytes >= size {
		defer u.lock.Unlock()
		known.Bytes -= size
		return known.Pin, nil
	}
	u.lock.Unlock()
	fresh := &grant{until: time.Now().Add(grantsLast)}
	if err := p.daemon.ask(ctx, "grant", map[string]any{"upload": of, "size": size}, fresh); err != nil {
		return "", err
	}
	u.lock.Lock()
	defer u.lock.Unlock()
	if u.grants == nil {
		u.grants = map[upload]*grant{}
	}
	fresh.Bytes -= size
	u.grants[of] = fresh
	return fresh.Pin, nil
}

// offer adds a chunk to an upload if the store has it.
func (p *program) offer(ctx context.Context, of upload, name Name) (isThere bool, err error) {
	pin, err := p.pinFor(ctx, of, 0)
	if err != nil {
		return false, err
	}
	missing, err := p.Add(pin, []Name{name})
	return len(missing) == 0, err
}

// accept stores a chunk of an upload.
func (p *program) accept(ctx context.Context, of upload, name Name, size int64, content io.Reader) error {
	if size < 0 || size > maxSealed {
		return fail("MESSAGE_INVALID", "size: got %d, expected at most %d.", size, maxSealed)
	}
	pin, err := p.pinFor(ctx, of, size)
	if err == nil {
		err = p.Put(pin, name, size, content)
	}
	if err == nil {
		p.count(&p.in, size)
	}
	return err
}

// take answers POST, which offers a chunk, and PUT, which brings its bytes.
func (p *program) take(r *http.Request, body io.Reader, name Name, bearer ticket) (isThere bool, err error) {
	query := r.URL.Query()
	of := upload{Consumer: bearer.consumer, TaskID: query.Get("taskId"), Rank: -1}
	of.Index, _ = strconv.Atoi(query.Get("index"))
	if query.Has("rank") {
		of.Rank, _ = strconv.Atoi(query.Get("rank"))
	}
	if r.Method == http.MethodPost {
		return p.offer(r.Context(), of, name)
	}
	return true, p.accept(r.Context(), of, name, r.ContentLength, body)
}
