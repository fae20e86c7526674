package main

// This file plays the client in the model-based test. It writes and reads trees without the agent's code, so
// that a mistake in writing a tree cannot be hidden by the same mistake in reading it.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"
	"unicode"

	"dekuper.io/agent/internal/filetest"
	"dekuper.io/agent/internal/sealed"
)

func modelKey(t *testing.T) *sealed.Key {
	key, err := sealed.NewKey(bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32))
	must(t, err)
	return key
}

// sealInputs returns a project whose files all have the same date, as those from an archive do.
func sealInputs(t *testing.T) *folderCopy {
	key, inputs := modelKey(t), &folderCopy{chunks: map[string][]byte{}}
	seal := func(plain []byte, err error) []string {
		must(t, err)
		name, chunk := key.Seal(plain)
		inputs.chunks[name] = chunk
		return []string{name}
	}
	const size = 100
	var files []fields
	for i, name := range []string{"a", "data/b", "data/deep/c", "train.py", "twin-1/a", "twin-2/a"} {
		files = append(files, fields{
			"path": name, "mode": 0o644, "mtime": int64(1e12), "size": size, "parts": [][3]int{{0, i * size, size}},
		})
	}
	total := int64(size * len(files))
	index := seal(json.Marshal(fields{
		"version": 1, "parts": seal(filetest.Bytes(1, total), nil), "files": files,
		"links": []fields{{"path": "latest", "target": "data/b"}}, "folders": []fields{{"path": "empty", "mode": 0o755}},
	}))
	inputs.roots = seal(json.Marshal(fields{"version": 1, "index": index, "files": len(files), "size": total}))
	return inputs
}

type resultFile struct {
	Path, By string
	Work     bool
	Mode     uint32
	Size     int64
	Parts    [][3]int
}

// clientIndex is the index of a tree, as far as the test reads it.
type clientIndex struct {
	Parts        []string
	Files, Links []resultFile
	Skipped      []struct{ Path, Reason string }
	Shadowed     struct{ Files []resultFile }

	open func(chunk string) []byte
}

func readIndex(t *testing.T, copied *folderCopy) *clientIndex {
	key, opened := modelKey(t), map[string][]byte{}
	index := &clientIndex{open: func(name string) []byte {
		if opened[name] == nil {
			plain, err := key.Open(slices.Clone(copied.chunks[name]))
			must(t, err)
			opened[name] = plain
		}
		return opened[name]
	}}
	for _, name := range copied.roots {
		var root struct{ Index []string }
		must(t, json.Unmarshal(index.open(name), &root))
		must(t, json.Unmarshal(index.open(root.Index[0]), index))
	}
	return index
}

func (c *clientIndex) read(piece [3]int) []byte {
	return c.open(c.Parts[piece[0]])[piece[1]:][:piece[2]]
}

// skips reports whether the index names a path or one of its parents as skipped, for one of the reasons.
func (c *clientIndex) skips(name string, reasons ...string) bool {
	for _, entry := range c.Skipped {
		if slices.Contains(reasons, entry.Reason) && strings.HasPrefix(strings.ToValidUTF8(name, "\ufffd")+"/", entry.Path+"/") {
			return true
		}
	}
	return false
}

// readResult returns the files and symlinks that a client would write, by their paths in the pod, and the
// paths that the result names as skipped.
func readResult(t *testing.T, output *folderCopy) (delivered filetest.Tree, skipped []string) {
	index := readIndex(t, output)
	delivered = filetest.Tree{}
	add := func(name string, file resultFile) {
		var pieces []io.Reader
		for _, piece := range file.Parts {
			pieces = append(pieces, bytes.NewReader(index.read(piece)))
		}
		content, err := filetest.Content(io.MultiReader(pieces...))
		must(t, err)
		delivered[name] = filetest.Entry{Mode: file.Mode, Content: content}
	}
	folders := map[bool]string{false: "output/", true: "input/"}
	for _, file := range index.Files {
		add(folders[file.Work]+file.Path, file)
	}
	for _, link := range index.Links {
		delivered[folders[link.Work]+link.Path] = filetest.Entry{Type: fs.ModeSymlink}
	}
	for _, file := range index.Shadowed.Files {
		for prefix, folder := range map[string]string{".cache/.dekuper/home/": "root/", ".cache/.dekuper/tmp/": "tmp/"} {
			name, isPrivate := strings.CutPrefix(file.Path, prefix)
			// A file whose name is unsafe is stored under an alias, only for restarts.
			if isPrivate && !strings.HasPrefix(name, ".dekuper-names/") {
				add(folder+name, file)
			}
		}
	}
	for _, entry := range index.Skipped {
		skipped = append(skipped, entry.Path)
	}
	return delivered, skipped
}

// checkResult compares the result in a final snapshot with the pod's files.
func (h *history) checkResult(s *modelSnapshot) {
	delivered, skipped := readResult(h.t, s.copies["output"])
	var differences []string
	for _, name := range delivered.Paths() {
		got := delivered[name]
		wanted, exists := s.wanted[name]
		if wanted.Type == fs.ModeSymlink && got.Type == 0 {
			// A symlink into another folder is delivered as a copy of its target.
			content, err := filetest.FileContent(path.Join(h.root, name))
			must(h.t, err)
			wanted = filetest.Entry{Content: content, Mode: got.Mode}
		}
		isSameFile := got.Content == wanted.Content && got.Mode&0o777 == wanted.Mode&0o777
		if !exists || got.Type != wanted.Type || got.Type == 0 && !isSameFile {
			differences = append(differences, fmt.Sprintf("wrong: %q is %v, wanted %v", name, got, wanted))
		}
	}
	for _, name := range s.wanted.Paths() {
		entry := s.wanted[name]
		folder, relative, _ := strings.Cut(name, "/")
		isLink, isPrivate := entry.Type == fs.ModeSymlink, folder == "root" || folder == "tmp"
		initial := h.initial[name]
		isUnchanged := entry.Content == initial.Content && entry.Mode == initial.Mode
		_, isDelivered := delivered[name]
		if isDelivered || entry.Type.IsDir() || folder == "checkpoint" || isUnchanged || isPrivate && isLink {
			continue
		}
		maySkip := isLink || isUnsafeName(relative) || folder == "input" && collidesWithOutput(s.wanted, relative)
		if isPrivate {
			relative = path.Join(h.root, name)
		}
		isNamed := slices.ContainsFunc(skipped, func(prefix string) bool {
			return strings.HasPrefix(strings.ToValidUTF8(relative, "\ufffd")+"/", prefix+"/")
		})
		if !maySkip || !isNamed {
			differences = append(differences, fmt.Sprintf("undelivered: %q (%.1s, named: %t)", name, entry.Type, isNamed))
		}
	}
	h.report("the result of "+s.id, differences)
}

// isUnsafeName reports whether a path must not be written to the user's disk.
func isUnsafeName(name string) bool {
	return len(name) > 1024 ||
		strings.ContainsFunc(name, func(r rune) bool { return unicode.IsControl(r) || r == unicode.ReplacementChar })
}

// collidesWithOutput reports whether /output takes the place in the result of a file of the working folder.
func collidesWithOutput(tree filetest.Tree, file string) bool {
	for name := file; name != "."; name = path.Dir(name) {
		if entry, exists := tree["output/"+name]; exists && (name == file || !entry.Type.IsDir()) {
			return true
		}
	}
	return false
}
