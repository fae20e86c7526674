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
	mostFrames = 4 << 20
	mostWords  = 4 << 10
)

// pod is the address of a pod's agent, and the token with which the daemon moves chunks there. They are encrypted, so this needs no TLS.
type pod struct{ Address, Token string }

var toPods = &http.Transport{
	DialContext:         (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
	MaxIdleConnsPerHost: lanes(),
	IdleConnTimeout:     5 * time.Second,
	DisableCompression:  true,
}

// ask sends a request to the agent. The error is PEER_UNREACHABLE if the daemon should take another way.
func (p pod) ask(ctx context.Context, method, path string, body io.Reader, size int64) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+p.Address+path, body)
	if err != nil {
		return nil, err
	}
	request.ContentLength = size
	request.Header.Set("Authorization", "Bearer "+p.Token)
	answer, err := toPods.RoundTrip(request)
	if err != nil {
		return nil, fail("PEER_UNREACHABLE", "The pod does not answer: %v.", err)
	}
	if answer.StatusCode == http.StatusOK {
		return answer.Body, nil
	}
	defer answer.Body.Close()
	var refusal struct{ Error string }
	_ = json.NewDecoder(io.LimitReader(answer.Body, mostWords)).Decode(&refusal)
	code := "CLUSTER_REFUSED"
	switch {
	case answer.StatusCode == http.StatusForbidden:
		code = "PEER_UNREACHABLE"
	case answer.StatusCode == http.StatusUnprocessableEntity:
		code = "BLOB_CORRUPT"
	case answer.StatusCode >= http.StatusInternalServerError:
		code = "CLUSTER_UNREACHABLE"
	}
	return nil, fail(code, "The agent in the pod refused: %s", refusal.Error)
}

type sendRequest struct {
	Transfer int64
	Pod      pod
	Names    []Name
}

// send puts chunks into a pod, over several connections. The kernel copies them from the files.
func (p *program) send(ctx context.Context, r sendRequest) (any, error) {
	t := p.newTransfer(ctx, r.Transfer, make(chan struct{}, lanes()))
	for _, name := range r.Names {
		if !t.start(name, func() (int64, error) {
			file, size, err := p.open(name)
			if err != nil {
				return 0, err
			}
			defer file.Close()
			answer, err := r.Pod.ask(t.ctx, http.MethodPut, "/parts/"+name.String(), file, size)
			if err != nil {
				return 0, err
			}
			return size, answer.Close()
		}) {
			break
		}
	}
	return nil, t.wait()
}

type receiveRequest struct {
	Transfer int64
	Pod      pod
	// Wish is the body of the agent's `POST /snapshot`, without `have`.
	Wish map[string]json.RawMessage
	// Known are the prefixes of the pins whose chunks the agent need not send.
	Known []string
	// Arriving is the pin of the new chunks, so that an interrupted snapshot need not send them again.
	Arriving string
	// Trees and the root's name are the pin of the whole tree.
	Trees string
}

type tree struct {
	Root Name  `json:"root"`
	Size int64 `json:"size"`
}

var buffers = sync.Pool{New: func() any { return new([maxSealed]byte) }}

// receive stores a snapshot of a pod's folder. It returns nothing if the agent has nothing to keep.
func (p *program) receive(ctx context.Context, r receiveRequest) (any, error) {
	var known []Name
	for _, part := range p.Parts(append(r.Known, r.Arriving)...) {
		known = append(known, part.Name)
	}
	r.Wish["have"], _ = json.Marshal(known)
	wish, _ := json.Marshal(r.Wish)
	t := p.newTransfer(ctx, r.Transfer, p.writers)
	answer, err := r.Pod.ask(t.ctx, http.MethodPost, "/snapshot", bytes.NewReader(wish), int64(len(wish)))
	if err != nil {
		t.cancel(err)
		return nil, t.wait()
	}
	defer answer.Close()
	root, names, err := p.readFrames(t, bufio.NewReader(answer), setOf(known), r.Arriving)
	if err != nil {
		t.cancel(failureOf(err, "OUTPUT_UNREADABLE"))
	}
	if err := t.wait(); err != nil || root == (Name{}) {
		// Files come by age. So what an earlier try has left, and this one has not named before its new chunks, is superseded.
		if named := setOf(names); t.hasNews {
			_ = p.Keep(r.Arriving, func(name Name) bool { return named[name] })
		}
		return nil, err
	}
	pin := r.Trees + root.String()
	if missing, err := p.Add(pin, names); err != nil {
		return nil, err
	} else if len(missing) > 0 {
		return nil, fail("OUTPUT_UNREADABLE", "The part %s was deleted while the folder was read.", missing[0])
	}
	stored := tree{Root: root}
	for _, found := range p.Pins(Scope{pin, pin}) {
		stored.Size = found.Bytes
	}
	return stored, p.Sync(Scope{pin, pin})
}

// readFrames reads the agent's answer: see `POST /snapshot` in agent/README.md.
func (p *program) readFrames(t *transfer, frames io.Reader, known map[Name]bool, arriving string) (root Name, names []Name, err error) {
	broken := func(why any) error {
		return fail("OUTPUT_UNREADABLE", "The folder could not be read from the pod: %v.", why)
	}
	for len(names) < mostFrames {
		var head [len(Name{}) + 4]byte
		if _, err := io.ReadFull(frames, head[:]); err != nil {
			return root, names, broken("the answer broke off")
		}
		name, size := Name(head[:]), int64(binary.BigEndian.Uint32(head[len(Name{}):]))
		if size == 0 {
			return name, names, nil
		}
		if size > maxSealed {
			return root, names, broken("a part is too large")
		}
		if names = append(names, name); known[name] {
			continue
		}
		t.hasNews = true
		buffer := buffers.Get().(*[maxSealed]byte)
		if _, err := io.ReadFull(frames, buffer[:size]); err != nil {
			return root, names, broken("the answer broke off")
		}
		if !t.start(name, func() (int64, error) {
			defer buffers.Put(buffer)
			return size, p.Put(arriving, name, size, bytes.NewReader(buffer[:size]))
		}) {
			return root, names, t.ctx.Err()
		}
	}
	return root, names, broken("it has too many parts")
}
