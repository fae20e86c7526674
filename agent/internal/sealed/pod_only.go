package sealed

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxPodPathBytes is PATH_MAX.
const maxPodPathBytes = 4096

// escapeMark precedes the two hexadecimal digits of an escaped byte. No allowedPath contains it.
const escapeMark = "\ufffd"

// podOnly is the part of an index that is restored into pods, but never written to the user's disk. It refers
// to no chunks, so a client that ignores it still transfers the whole tree. All paths and targets in it are
// escaped.
type podOnly struct {
	// Links replace any other entry with the same path, which then only stands in for them in a result.
	Links   []treeLink   `json:"links,omitempty"`
	Folders []treeFolder `json:"folders,omitempty"`
	Deleted []deletion   `json:"deleted,omitempty"`
	// Aliases gives the real paths of the shadowed files whose names an index cannot have.
	Aliases []alias `json:"aliases,omitempty"`
	// Missing has stray files that the snapshot lacks, from the container's root. See oldestStrays.
	Missing []string `json:"missing,omitempty"`
}

// deletion is an entry that a new pod has when its command starts, but that a command has removed.
type deletion struct {
	Path string `json:"path"`
	Work bool   `json:"work,omitempty"`
}

type alias struct {
	Alias string `json:"alias"`
	Path  string `json:"path"`
}

// isPodPath reports whether name is a clean relative path that Linux accepts.
func isPodPath(name string) bool {
	return len(name) <= maxPodPathBytes && name != "." && fs.ValidPath(strings.ToValidUTF8(name, "?")) &&
		!strings.Contains(name, "\x00")
}

func escape(text string) string {
	var escaped []byte
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if r == utf8.RuneError || unicode.IsControl(r) {
			escaped, size = fmt.Appendf(escaped, "%s%02x", escapeMark, text[0]), 1
		} else {
			escaped = append(escaped, text[:size]...)
		}
		text = text[size:]
	}
	return string(escaped)
}

// unescape returns "" for a malformed text.
func unescape(text string) string {
	pieces := strings.Split(text, escapeMark)
	for i, piece := range pieces[1:] {
		value, err := hex.DecodeString(piece[:min(2, len(piece))])
		if err != nil || len(value) != 1 {
			return ""
		}
		pieces[i+1] = string(value) + piece[2:]
	}
	return strings.Join(pieces, "")
}

func (p *podOnly) isEmpty() bool {
	return len(p.Links)+len(p.Folders)+len(p.Deleted)+len(p.Aliases)+len(p.Missing) == 0
}

func (p *podOnly) addLink(link treeLink) {
	link.Path, link.Target = escape(link.Path), escape(cmp.Or(link.absolute, link.Target))
	p.Links = append(p.Links, link)
}

func (p *podOnly) addFolder(folder treeFolder) {
	folder.Path = escape(folder.Path)
	p.Folders = append(p.Folders, folder)
}

// addAlias returns a copy of the file's entry under a path that every reader accepts.
func (p *podOnly) addAlias(file *treeFile) *treeFile {
	area, _ := splitPrivatePrefix(file.location())
	renamed := *file
	renamed.Path = fmt.Sprintf("%s.dekuper-names/%.16x", area, sha256.Sum256(fmt.Append(nil, file.location())))
	p.Aliases = append(p.Aliases, alias{renamed.Path, escape(file.Path)})
	return &renamed
}

// mergeInto adds the entries to a tree whose slices it may change. p may be nil.
func (p *podOnly) mergeInto(t *tree) *tree {
	if p == nil {
		return t
	}
	realPaths := map[string]string{}
	for _, entry := range p.Aliases {
		realPaths[entry.Alias] = unescape(entry.Path)
	}
	for i, file := range t.Files {
		if name, isAlias := realPaths[file.Path]; isAlias {
			t.Files[i] = new(*file)
			t.Files[i].Path = name
		}
	}
	positions, isLink := map[location]int{}, map[location]bool{}
	for i, link := range t.Links {
		positions[link.location()] = i
	}
	for _, link := range p.Links {
		link.Path, link.Target = unescape(link.Path), unescape(link.Target)
		if i, isDelivered := positions[link.location()]; isDelivered {
			t.Links[i].absolute = link.Target
		} else {
			t.Links, isLink[link.location()] = append(t.Links, link), true
		}
	}
	t.Files = slices.DeleteFunc(t.Files, func(file *treeFile) bool { return isLink[file.location()] })
	for _, folder := range p.Folders {
		folder.Path = unescape(folder.Path)
		t.Folders = append(t.Folders, folder)
	}
	for _, entry := range p.Deleted {
		t.deleted = append(t.deleted, location{unescape(entry.Path), entry.Work})
	}
	return t
}

// check returns an error for a path that leaves its folder. A symlink may lead anywhere, because a restore
// follows none. p may be nil.
func (p *podOnly) check() error {
	if p == nil {
		return nil
	}
	merged := p.mergeInto(&tree{})
	entries := slices.AppendSeq(merged.deleted, merged.locations())
	for _, entry := range p.Aliases {
		entries = append(entries, location{path: unescape(entry.Path)})
	}
	for _, name := range p.Missing {
		entries = append(entries, location{path: unescape(name)})
	}
	for _, entry := range entries {
		if !isPodPath(entry.path) {
			return fmt.Errorf("the tree's path %q is not allowed", entry.path)
		}
	}
	return nil
}

// textIn returns the symlink's target for a pod in which its saved folder lies at place. An absolute target
// within that folder becomes relative if the folder has moved, as a home folder does with another image.
func (l treeLink) textIn(place string) string {
	if l.absolute != "" && relativeTarget(place, l.Path, l.absolute) == l.Target {
		return l.absolute
	}
	return l.Target
}
