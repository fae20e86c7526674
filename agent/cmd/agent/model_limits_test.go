package main

// This file has the model-based test's histories with size limits. A snapshot must stay within its limit, omit no
// more than it has to, and name what it omits. Omitting a file must harm neither the pod nor later snapshots.

import (
	"bytes"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"dekuper.io/agent/internal/filetest"
)

// outputFolders are the folders in a snapshot of the output.
var outputFolders = []string{"output", "input", "root", "tmp"}

// limitedSnapshot is a copy of a hold's output under size limits.
type limitedSnapshot struct {
	*modelSnapshot
	index                  *clientIndex
	maxBytes, scratchBytes int64
}

func (h *history) playSizeLimits() {
	h.generator.UseFolders(append(outputFolders, "output", "checkpoint")...)
	h.begin()
	h.operate(80)
	// With an empty checkpoint, omitted scratch data would be replaced by its last saved version.
	h.apply(filetest.Operation{Kind: "write", Path: "checkpoint/state", Flags: os.O_WRONLY | os.O_CREATE, Length: 10, Fill: 1})
	full := h.hold(true, nil)
	h.checkCheckpointLimit(full)

	s := &limitedSnapshot{modelSnapshot: full, maxBytes: noLimit, scratchBytes: noLimit}
	request := fields{"isFrozen": true}
	if h.random.IntN(4) == 0 {
		s.scratchBytes = h.limitFor(full.wanted.Size("root", "tmp"))
		request["scratchBytes"] = s.scratchBytes
	} else {
		s.maxBytes = h.limitFor(full.wanted.Size(outputFolders[:1+h.random.IntN(len(outputFolders))]...))
	}
	request["maxBytes"] = s.maxBytes
	request["hold"] = full.id
	output := h.copyFolder("output", request)
	s.index = readIndex(h.t, output)
	h.save(full, nil)
	h.endCommand("exit")

	resume := func() filetest.Tree {
		h.open(map[string]*folderCopy{"checkpoint": full.copies["checkpoint"], "output": output})
		h.startCommand()
		return h.scan(h.root)
	}
	h.report("rollback to a limited snapshot", s.lostInRollback(resume()))
	h.replacePod()
	got := resume()
	h.report("new pod from a limited snapshot", slices.Concat(s.excess(), h.wrongOmissions(s, got), h.wrongExtras(s, got)))
	h.restore(full, true)
}

// limitFor returns a limit at or below a size. It prefers the boundary.
func (h *history) limitFor(size int64) int64 {
	return max(1, filetest.Pick(h.random, size, size-1, size/2, h.random.Int64N(size+1)))
}

// checkCheckpointLimit checks that a checkpoint is saved either whole or not at all.
func (h *history) checkCheckpointLimit(s *modelSnapshot) {
	copyWithin := func(maxBytes int64) *folderCopy {
		return h.copyFolder("checkpoint", fields{"hold": s.id, "isFrozen": true, "maxBytes": maxBytes})
	}
	index := readIndex(h.t, copyWithin(s.wanted.Size("checkpoint")))
	least, most := index.cost(anyFile)
	equal(h.t, "bytes of a checkpoint that just fits", most, s.wanted.Size("checkpoint"))
	equal(h.t, "trees of a checkpoint that does not fit", len(copyWithin(least-1).roots), 0)
}

func anyFile(resultFile) bool { return true }

func isScratch(file resultFile) bool { return strings.HasPrefix(file.Path, ".cache/.dekuper/") }

// cost returns bounds for how much of a limit some files use. Holes are free, and only the file system knows
// which zeros are holes.
func (c *clientIndex) cost(counts func(resultFile) bool) (least, most int64) {
	for _, file := range slices.Concat(c.Files, c.Shadowed.Files) {
		if counts(file) {
			least, most = least+c.leastCost(file), most+file.Size
		}
	}
	return least, most
}

func (c *clientIndex) leastCost(file resultFile) (cost int64) {
	for _, piece := range file.Parts {
		if len(bytes.TrimLeft(c.read(piece), "\x00")) > 0 {
			cost += int64(piece[2])
		}
	}
	return cost
}

// hasRoomFor reports whether a file of /output or a volume fits beside the saved ones that are no larger.
func (c *clientIndex) hasRoomFor(size, maxBytes int64) bool {
	_, used := c.cost(func(file resultFile) bool { return !file.Work && c.leastCost(file) <= size })
	return used+size <= maxBytes
}

func (s *limitedSnapshot) excess() []string {
	total, _ := s.index.cost(anyFile)
	scratch, _ := s.index.cost(isScratch)
	if total > s.maxBytes || scratch > s.scratchBytes {
		return []string{fmt.Sprintf("over the limit: %d bytes, of which %d are scratch data", total, scratch)}
	}
	return nil
}

// isMovedInput reports whether a file lies in a renamed input folder that did not fit. Such a folder returns to
// its old path.
func (s *limitedSnapshot) isMovedInput(name string) bool {
	relative, isInput := strings.CutPrefix(name, "input/")
	return isInput && s.index.skips(relative, "no-room")
}

// absentFrom returns the files of the hold that a tree lacks, or has with other bytes.
func (s *limitedSnapshot) absentFrom(got filetest.Tree) []string {
	return slices.DeleteFunc(s.wanted.Paths(), func(name string) bool {
		return s.wanted[name].Type != 0 || got[name].Content == s.wanted[name].Content
	})
}

// lostInRollback checks that a surviving pod keeps the omitted files, of which it has the only copy.
func (s *limitedSnapshot) lostInRollback(got filetest.Tree) (differences []string) {
	for _, name := range s.absentFrom(got) {
		if !s.isMovedInput(name) {
			differences = append(differences, fmt.Sprintf("lost: %q", name))
		}
	}
	return differences
}

// wrongOmissions checks that each file that a new pod lacks had to be omitted, and is named in the index.
func (h *history) wrongOmissions(s *limitedSnapshot, got filetest.Tree) (differences []string) {
	_, total := s.index.cost(anyFile)
	_, scratch := s.index.cost(isScratch)
	for _, name := range s.absentFrom(got) {
		folder, relative, _ := strings.Cut(name, "/")
		var isNamed, hasRoom, isSplit bool
		switch size := s.wanted[name].Size; folder {
		case "output":
			isNamed, hasRoom = s.index.skips(relative, "too-large"), s.index.hasRoomFor(size, s.maxBytes)
		case "input":
			isNamed = s.index.skips(relative, "too-large", "no-room", "name")
			hasRoom = !s.isMovedInput(name) && total-scratch+size <= s.maxBytes
		case "root", "tmp":
			// A visible folder at the top is omitted whole. For other files, the model only has an upper bound.
			if top, _, isNested := strings.Cut(relative, "/"); isNested && !strings.HasPrefix(top, ".") {
				folder += "/" + top
				isSplit = slices.ContainsFunc(got.Files(folder), func(other string) bool { return other != setupFileAtHome })
			}
			size = s.wanted.Size(folder)
			isNamed = s.index.skips(path.Join(h.root, name), "no-room", "no-time")
			hasRoom = total+size <= s.maxBytes && scratch+size <= s.scratchBytes
		}
		if !isNamed || hasRoom || isSplit {
			differences = append(differences,
				fmt.Sprintf("omitted: %q (named: %t, would fit: %t, splits its folder: %t)", name, isNamed, hasRoom, isSplit))
		}
	}
	return differences
}

// wrongExtras checks what a new pod has besides the saved files. That may only be inputs and the setup's files.
// Deleted inputs must return if anything was omitted, because it may have been made from them.
func (h *history) wrongExtras(s *limitedSnapshot, got filetest.Tree) (differences []string) {
	for _, name := range got.Paths() {
		if content := got[name].Content; content != s.wanted[name].Content && content != h.initial[name].Content && !got[name].Type.IsDir() {
			differences = append(differences, fmt.Sprintf("extra: %q has %q", name, content))
		}
	}
	for _, name := range h.initial.Files("input") {
		if _, exists := got[name]; !exists && !got.IsBlocked(name) && len(s.absentFrom(got)) > 0 {
			differences = append(differences, fmt.Sprintf("still deleted: %q", name))
		}
	}
	return differences
}
