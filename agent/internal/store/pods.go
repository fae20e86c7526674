package store

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// maxSnapshotChunks keeps a pod from exhausting the store's memory with an endless list of chunks. The
	// limit is enough for 4 TiB in 1 MiB chunks.
	maxSnapshotChunks = 4 << 20
	// maxMessageBytes limits the size of HTTP headers and error messages from other programs.
	maxMessageBytes = 4 << 10
)

// podEndpoint is the address of a pod's agent, and the token that authorizes chunk transfers. The chunks are
// already encrypted, so the connection does not use TLS.
type podEndpoint struct{ Address, Token string }

var podTransport = &http.Transport{
	DialContext:         (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
	MaxIdleConnsPerHost: transferConcurrency(),
	IdleConnTimeout:     5 * time.Second,
	DisableCompression:  true,
}

// request sends an HTTP request to the agent. The error code PEER_UNREACHABLE tells the daemon to try another
// route to the pod.
func (p podEndpoint) request(
	ctx context.Context,
	method, path string,
	body io.Reader,
	size int64,
) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+p.Address+path, body)
	if err != nil {
		return nil, err
	}
	request.ContentLength = size
	request.Header.Set("Authorization", "Bearer "+p.Token)
	response, err := podTransport.RoundTrip(request)
	if err != nil {
		return nil, codedErrorf("PEER_UNREACHABLE", "The pod does not answer: %v.", err)
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	defer response.Body.Close()
	var refusal struct{ Error string }
	_ = json.NewDecoder(io.LimitReader(response.Body, maxMessageBytes)).Decode(&refusal)
	code := "CLUSTER_REFUSED"
	switch {
	case response.StatusCode == http.StatusForbidden:
		code = "PEER_UNREACHABLE"
	case response.StatusCode == http.StatusUnprocessableEntity:
		code = "BLOB_CORRUPT"
	case response.StatusCode >= http.StatusInternalServerError:
		code = "CLUSTER_UNREACHABLE"
	}
	return nil, codedErrorf(code, "The agent in the pod refused: %s", refusal.Error)
}

// chunkSizes returns the size of each chunk, or 0 for a missing one. The daemon plans transfers by them.
func (s *Store) chunkSizes(_ context.Context, names []ChunkID) (any, error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	sizes := make([]int64, len(names))
	for i, name := range names {
		if stored := s.chunks[name]; stored != nil {
			sizes[i] = stored.size
		}
	}
	return sizes, nil
}

type sendToPodRequest struct {
	// Transfer is the ID under which progress is reported to the daemon.
	Transfer int64
	Pod      podEndpoint
	Names    []ChunkID
}

// sendToPod uploads chunks to a pod over several connections. The kernel copies each chunk directly from its
// file to the socket.
func (s *service) sendToPod(ctx context.Context, r sendToPodRequest) (any, error) {
	t := s.newTransfer(ctx, r.Transfer, make(chan struct{}, transferConcurrency()))
	for _, name := range r.Names {
		if !t.start(name, func() (int64, error) {
			file, size, err := s.openChunk(name)
			if err != nil {
				return 0, err
			}
			defer file.Close()
			response, err := r.Pod.request(t.ctx, http.MethodPut, "/parts/"+name.String(), file, size)
			if err != nil {
				return 0, err
			}
			return size, response.Close()
		}) {
			break
		}
	}
	return nil, t.wait()
}

type receiveSnapshotRequest struct {
	// Transfer is the ID under which progress is reported to the daemon.
	Transfer int64
	Pod      podEndpoint
	// Wish holds the snapshot options: the body of the agent's `POST /snapshot`, except for `have`.
	Wish map[string]json.RawMessage
	// Known lists the prefixes of the pins whose chunks the agent does not need to send.
	Known []string
	// Arriving names the pin that collects new chunks, so that the agent need not resend them if the snapshot
	// is interrupted.
	Arriving string
	// Trees is the name prefix for the pin of the finished snapshot. The full name is Trees followed by the
	// root chunk's ID.
	Trees string
}

type storedTree struct {
	Root ChunkID `json:"root"`
	Size int64   `json:"size"`
}

var chunkBufferPool = sync.Pool{New: func() any { return new([maxChunkBytes]byte) }}

// receiveSnapshot requests a snapshot of a pod's folder and pins it. It returns nil if the agent has nothing
// to save.
func (s *service) receiveSnapshot(ctx context.Context, r receiveSnapshotRequest) (any, error) {
	var known []ChunkID
	for _, chunk := range s.Chunks(append(r.Known, r.Arriving)...) {
		known = append(known, chunk.Name)
	}
	r.Wish["have"], _ = json.Marshal(known)
	body, _ := json.Marshal(r.Wish)
	t := s.newTransfer(ctx, r.Transfer, s.writeSlots)
	response, err := r.Pod.request(t.ctx, http.MethodPost, "/snapshot", bytes.NewReader(body), int64(len(body)))
	if err != nil {
		t.cancel(err)
		return nil, t.wait()
	}
	defer response.Close()
	root, names, err := s.readFrames(t, bufio.NewReader(response), setOf(known), r.Arriving)
	if err != nil {
		t.cancel(withErrorCode(err, "OUTPUT_UNREADABLE"))
	}
	if err := t.wait(); err != nil || root == (ChunkID{}) {
		// The agent sends the oldest files first, so it lists reusable chunks before new ones. Once a new
		// chunk has arrived, unlisted chunks from earlier attempts are obsolete and can be unpinned.
		if named := setOf(names); t.hasNewChunks {
			_ = s.PrunePin(r.Arriving, func(name ChunkID) bool { return named[name] })
		}
		return nil, err
	}
	pin := r.Trees + root.String()
	if missing, err := s.AddToPin(pin, names); err != nil {
		return nil, err
	} else if len(missing) > 0 {
		return nil, codedErrorf("OUTPUT_UNREADABLE", "The part %s was deleted while the folder was read.", missing[0])
	}
	stored := storedTree{Root: root}
	for _, found := range s.Pins(PinFilter{pin, pin}) {
		stored.Size = found.Bytes
	}
	return stored, s.Sync(PinFilter{pin, pin})
}

// readFrames stores the new chunks of a snapshot stream, and returns the IDs of its root and of all its
// chunks. agent/README.md describes the format under `POST /snapshot`.
func (s *service) readFrames(
	t *transfer,
	frames io.Reader,
	known map[ChunkID]bool,
	arriving string,
) (root ChunkID, names []ChunkID, err error) {
	unreadableError := func(why any) error {
		return codedErrorf("OUTPUT_UNREADABLE", "The folder could not be read from the pod: %v.", why)
	}
	for len(names) < maxSnapshotChunks {
		var header [len(ChunkID{}) + 4]byte
		if _, err := io.ReadFull(frames, header[:]); err != nil {
			return root, names, unreadableError("the answer broke off")
		}
		name := ChunkID(header[:])
		size := int64(binary.BigEndian.Uint32(header[len(ChunkID{}):]))
		if size == 0 {
			return name, names, nil
		}
		if size > maxChunkBytes {
			return root, names, unreadableError("a part is too large")
		}
		names = append(names, name)
		if known[name] {
			continue
		}
		t.hasNewChunks = true
		buffer := chunkBufferPool.Get().(*[maxChunkBytes]byte)
		if _, err := io.ReadFull(frames, buffer[:size]); err != nil {
			return root, names, unreadableError("the answer broke off")
		}
		if !t.start(name, func() (int64, error) {
			defer chunkBufferPool.Put(buffer)
			return size, s.Put(arriving, name, size, bytes.NewReader(buffer[:size]))
		}) {
			return root, names, t.ctx.Err()
		}
	}
	return root, names, unreadableError("it has too many parts")
}
