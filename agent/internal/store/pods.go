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
	// mostFrames bounds the memory for a pod that names chunks without end. They are the chunks of 4 TiB of the smallest size.
	maxSnapshotChunks = 4 << 20
	maxMessageBytes  = 4 << 10
)

// pod is the address of a pod's agent, and the token with which the daemon moves chunks there. They are encrypted, so this needs no TLS.
type podEndpoint struct{ Address, Token string }

var podTransport = &http.Transport{
	DialContext:         (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
	MaxIdleConnsPerHost: transferConcurrency(),
	IdleConnTimeout:     5 * time.Second,
	DisableCompression:  true,
}

// ask sends a request to the agent. The error is PEER_UNREACHABLE if the daemon should take another way.
func (p podEndpoint) request(ctx context.Context, method, path string, body io.Reader, size int64) (io.ReadCloser, error) {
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

type sendToPodRequest struct {
	Transfer int64
	Pod      podEndpoint
	Names    []ChunkID
}

// send puts chunks into a pod, over several connections. The kernel copies them from the files.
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
	Transfer int64
	Pod      podEndpoint
	// Wish is the body of the agent's `POST /snapshot`, without `have`.
	Wish map[string]json.RawMessage
	// Known are the prefixes of the pins whose chunks the agent need not send.
	Known []string
	// Arriving is the pin of the new chunks, so that an interrupted snapshot need not send them again.
	Arriving string
	// Trees and the root's name are the pin of the whole tree.
	Trees string
}

type storedTree struct {
	Root ChunkID  `json:"root"`
	Size int64 `json:"size"`
}

var chunkBufferPool = sync.Pool{New: func() any { return new([maxChunkBytes]byte) }}

// receive stores a snapshot of a pod's folder. It returns nothing if the agent has nothing to keep.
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
		// Files come by age. So what an earlier try has left, and this one has not named before its new chunks, is superseded.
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

// readFrames reads the agent's answer: see `POST /snapshot` in agent/README.md.
func (s *service) readFrames(t *transfer, frames io.Reader, known map[ChunkID]bool, arriving string) (root ChunkID, names []ChunkID, err error) {
	unreadableError := func(why any) error {
		return codedErrorf("OUTPUT_UNREADABLE", "The folder could not be read from the pod: %v.", why)
	}
	for len(names) < maxSnapshotChunks {
		var header [len(ChunkID{}) + 4]byte
		if _, err := io.ReadFull(frames, header[:]); err != nil {
			return root, names, unreadableError("the answer broke off")
		}
		name, size := ChunkID(header[:]), int64(binary.BigEndian.Uint32(header[len(ChunkID{}):]))
		if size == 0 {
			return name, names, nil
		}
		if size > maxChunkBytes {
			return root, names, unreadableError("a part is too large")
		}
		if names = append(names, name); known[name] {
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
