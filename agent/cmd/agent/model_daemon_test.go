package main

// This file plays the daemon in the model-based test: it holds, copies and restores snapshots.

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"dekuper.io/agent/internal/filetest"
	"dekuper.io/agent/internal/task"
)

// noLimit is a size limit that no history reaches.
const noLimit = 1 << 30

var snapshotFolders = []string{"checkpoint", "output"}

// modelSnapshot is a snapshot, with what a restore of it must give.
type modelSnapshot struct {
	id string
	// mayBeVoid is true for an ordinary snapshot of a running command.
	mayBeVoid bool
	isResult  bool
	held      map[string]heldFolder
	copies    map[string]*folderCopy

	wanted filetest.Tree
	// given has the inputs and the setup's files that the script has not touched.
	given    map[string]bool
	counters []filetest.Counter
	// isChecked is true once a new pod has restored the snapshot.
	isChecked bool
}

type heldFolder struct {
	State   string
	IsEmpty bool
}

type folderCopy struct {
	attempt int
	state   string
	roots   []string
	chunks  map[string][]byte
}

func (h *history) post(path string, body fields, into any) {
	h.t.Helper()
	status, text := h.pod.call("POST", path, body)
	if status != 200 {
		h.t.Fatalf("%s answered %d %s", path, status, text)
	}
	if into != nil {
		must(h.t, json.Unmarshal([]byte(text), into))
	}
}

// hold has the agent hold the files. copying is an earlier hold that must stay, or nil.
func (h *history) hold(isCommit bool, copying *modelSnapshot) *modelSnapshot {
	h.holds++
	s := &modelSnapshot{
		id: fmt.Sprint("hold-", h.holds), mayBeVoid: !isCommit && h.script != nil,
		copies: map[string]*folderCopy{}, counters: h.counters,
	}
	s.wanted, s.given = h.observe()
	h.note("%s (commit: %t)", s.id, isCommit)
	if isCommit {
		h.script.send(filetest.Operation{Kind: "run", Path: "dekuper-commit"})
		h.pod.waitFor(func(state task.State) bool { return state.IsCommitting })
	}
	var response struct {
		heldFolder
		Output   heldFolder
		Problem  string
		PausedMs int
	}
	request := fields{"action": "hold", "hold": s.id}
	if copying != nil {
		request["keep"] = copying.id
	}
	h.post("/freeze", fields{"action": "look"}, nil)
	h.post("/freeze", request, &response)
	if response.State == "" || response.Problem != "" {
		h.t.Fatalf("%s: not held: %+v", s.id, response)
	}
	h.totals.holds.Add(1)
	if response.PausedMs > 0 {
		h.totals.pauses.Add(1)
	}
	s.held = map[string]heldFolder{"checkpoint": response.heldFolder, "output": response.Output}
	if isCommit {
		request["action"] = "confirm"
		h.post("/freeze", request, nil)
		equal(h.t, "error of dekuper-commit", h.script.receive(), "")
	}
	return s
}

func (h *history) thaw(s *modelSnapshot) {
	h.note("thaw %s", s.id)
	h.post("/thaw", fields{"hold": s.id}, nil)
}

// save copies and thaws a hold. If whileStalled is not nil, it runs during the copy of one of the folders.
func (h *history) save(s *modelSnapshot, whileStalled func()) {
	stalled, isVoid := filetest.Pick(h.random, snapshotFolders...), false
	for _, folder := range snapshotFolders {
		held, last := s.held[folder], h.lastCopies[folder]
		var stream io.Reader
		// The daemon trusts the fingerprint, and does not copy a folder that has kept it.
		if last == nil || last.attempt != h.attempt || last.state != held.State {
			stream = h.requestCopy(s, folder)
		}
		if folder == stalled && whileStalled != nil {
			whileStalled()
		}
		if stream != nil {
			last = &folderCopy{h.attempt, held.State, []string{}, map[string][]byte{}}
			for h.readFrame(stream, folder, last) {
			}
			if len(last.roots) == 0 && !held.IsEmpty {
				isVoid = true
				continue
			}
			h.lastCopies[folder], h.stored[folder] = last, maps.Clone(last.chunks)
		}
		s.copies[folder] = last
	}
	h.thaw(s)
	if !isVoid {
		h.snapshots = append(h.snapshots, s)
	} else if !s.mayBeVoid {
		h.t.Fatalf("%s: void: the agent sent no tree", s.id)
	} else {
		h.totals.voids.Add(1)
		h.t.Logf("%s was discarded", s.id)
	}
}

// breakOffCopy hangs up after the first chunk of a copy. Like the daemon, it retains that chunk.
func (h *history) breakOffCopy(s *modelSnapshot) {
	folder := filetest.Pick(h.random, snapshotFolders...)
	stream := h.requestCopy(s, folder)
	h.readFrame(stream, folder, &folderCopy{chunks: h.stored[folder]})
	h.note("break off the copy")
	must(h.t, stream.Close())
}

func (h *history) requestCopy(s *modelSnapshot, folder string) io.ReadCloser {
	h.note("copy %s of %s", folder, s.id)
	request := fields{"hold": s.id, "isFrozen": true, "maxBytes": noLimit, "isResult": s.isResult}
	return h.requestSnapshot(folder, request)
}

// copyFolder reads a whole snapshot of one folder, and retains its chunks.
func (h *history) copyFolder(folder string, request fields) *folderCopy {
	h.note("copy %s with %v", folder, request)
	stream, copied := h.requestSnapshot(folder, request), &folderCopy{roots: []string{}, chunks: map[string][]byte{}}
	for h.readFrame(stream, folder, copied) {
	}
	maps.Copy(h.stored[folder], copied.chunks)
	return copied
}

func (h *history) requestSnapshot(folder string, request fields) io.ReadCloser {
	request["folder"], request["have"] = folder, slices.Collect(maps.Keys(h.stored[folder]))
	response := h.pod.request("POST", "/snapshot", request)
	equal(h.t, "status of /snapshot", response.StatusCode, 200)
	return response.Body
}

func (h *history) readFrame(stream io.Reader, folder string, into *folderCopy) (hasMore bool) {
	var head [36]byte
	_, err := io.ReadFull(stream, head[:])
	must(h.t, err)
	name, length := "0x"+hex.EncodeToString(head[:32]), binary.BigEndian.Uint32(head[32:])
	if length == 0 {
		if head != [36]byte{} {
			into.roots = []string{name}
		}
		return false
	}
	chunk := h.stored[folder][name]
	if chunk == nil {
		chunk = make([]byte, length)
		_, err = io.ReadFull(stream, chunk)
		must(h.t, err)
	}
	into.chunks[name] = chunk
	return true
}

// open gives the pod the inputs and a snapshot's trees for the next attempt.
func (h *history) open(copies map[string]*folderCopy) {
	h.attempt++
	order := fields{
		"seed": seed, "salt": salt, "attempt": h.attempt, "inputs": h.inputs.roots[0], "output": []string{},
	}
	chunks := maps.Clone(h.inputs.chunks)
	for folder, copied := range copies {
		order[folder], h.stored[folder] = copied.roots, maps.Clone(copied.chunks)
		maps.Copy(chunks, copied.chunks)
	}
	h.sendOrder(order, chunks)
}

// sendOrder repeats `POST /open`, and uploads the missing chunks, until the agent has them all.
func (h *history) sendOrder(order fields, chunks map[string][]byte) {
	for range 32 {
		var response struct{ Missing []string }
		if h.post("/open", order, &response); len(response.Missing) == 0 {
			return
		}
		for _, name := range response.Missing {
			// Requests stay in memory until all seeds have ended, but a MultiReader drops what has been read.
			body := io.MultiReader(bytes.NewReader(chunks[name]))
			if status, text := h.pod.call("PUT", "/parts/"+name, body); status != 200 {
				h.t.Fatalf("a chunk of %d bytes was refused: %s", len(chunks[name]), text)
			}
		}
	}
	h.t.Fatal("the agent keeps asking for chunks")
}
