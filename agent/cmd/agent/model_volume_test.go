package main

// This file has the model-based test's histories with a volume. Each run starts from an earlier save, in a new or
// a reused pod, changes the volume, and saves it after its command has exited. Clients merge saves by their
// stamps, so a changed file must get a new stamp, and an untouched one must keep its own.

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"strings"

	"dekuper.io/agent/internal/filetest"
)

const (
	modelVolume     = "volume/0"
	modelVolumePath = "dekuper/" + modelVolume
	runsPerVolume   = 4
)

// volumeSave is a snapshot of the volume, with what a restore of it must give.
type volumeSave struct {
	*folderCopy
	id     string
	wanted filetest.Tree
	// stamps has the id of the save that last changed each file and symlink.
	stamps map[string]string
	// unsaved has the entries that only the pod has.
	unsaved filetest.Tree
}

func (h *history) playVolume() {
	h.hasSetup = false
	h.generator = filetest.NewGenerator(h.random, h.root, h.root)
	h.generator.UseFolders(modelVolumePath)
	base := &volumeSave{id: "nothing", folderCopy: &folderCopy{chunks: map[string][]byte{}}}
	h.replacePod()
	h.restoreVolume(base, nil)
	var saves []*volumeSave
	for run := range runsPerVolume {
		before := h.scanVolume()
		h.changeVolume(max(filetest.Pick(h.random, 1, 4, 15), 25-len(before)))
		last := h.saveVolume(base, before)
		saves = append(saves, last)
		if run == runsPerVolume-1 || run != 1 && h.flip() {
			h.note("new pod")
			h.replacePod()
			base = last
			h.restoreVolume(base, nil)
		} else {
			// An older save stands in for one that a run at another provider has made.
			base = filetest.Pick(h.random, saves[:max(1, run)]...)
			h.restoreVolume(base, last.unsaved)
		}
	}
}

// changeVolume runs a command that executes some groups of operations.
func (h *history) changeVolume(groups int) {
	h.startCommand()
	for range groups {
		operations, err := h.generator.Next()
		must(h.t, err)
		for _, operation := range operations {
			failure := h.script.apply(operation)
			h.note("  %v: %s", operation, cmp.Or(failure, "ok"))
			if failure != "" {
				break
			}
		}
	}
	// Whatever the seed, each run leaves a file of its own, and one that no volume can save.
	for _, name := range []string{"run-", "unsafe\n"} {
		h.inPodOnly(filetest.Operation{
			Kind: "write", Path: fmt.Sprint(modelVolumePath, "/", name, h.attempt), Flags: os.O_WRONLY | os.O_CREATE, Length: 10, Fill: 1,
		})
	}
	must(h.t, h.script.Close())
	h.pod.end()
}

// scanVolume reads the volume, without the differences that a save may cause: it makes absolute symlinks
// relative, and gives the owner access to all folders.
func (h *history) scanVolume() filetest.Tree {
	tree, err := filetest.ScanFolders(h.root, modelVolumePath)
	must(h.t, err)
	for name, entry := range tree {
		if entry.Type.IsDir() {
			entry.Mode |= 0o700
		} else if entry.Type == fs.ModeSymlink && !path.IsAbs(entry.Content) && path.Clean(entry.Content) == entry.Content {
			entry.Content = path.Join(h.root, path.Dir(name), entry.Content)
		}
		tree[name] = entry
	}
	return tree
}

// saveVolume takes a snapshot, and checks its stamps and omissions. before is the volume as the run found it.
func (h *history) saveVolume(base *volumeSave, before filetest.Tree) *volumeSave {
	now := h.scanVolume()
	maxBytes := filetest.Pick(h.random, noLimit, h.limitFor(now.Size(modelVolumePath)))
	s := &volumeSave{id: fmt.Sprint("save-", h.attempt), stamps: map[string]string{}}
	s.folderCopy = h.copyFolder(modelVolume, fields{"stamp": s.id, "maxBytes": maxBytes})
	index := readIndex(h.t, s.folderCopy)
	for _, entry := range append(index.Links, index.Files...) {
		s.stamps[modelVolumePath+"/"+entry.Path] = entry.By
	}
	var differences []string
	if size, _ := index.cost(anyFile); size > maxBytes {
		differences = append(differences, fmt.Sprintf("over the limit: %d bytes", size))
	}
	isSaved := map[string]bool{}
	for _, name := range now.Paths() {
		entry, old := now[name], base.wanted[name]
		if stamp, isListed := s.stamps[name]; isListed {
			isChanged := entry.Content != old.Content || entry.Mode != old.Mode
			isUntouched := !isChanged && entry == before[name]
			if isRight := stamp == s.id && !isUntouched || stamp == base.stamps[name] && !isChanged; !isRight {
				differences = append(differences, fmt.Sprintf("stamp: %q has %q (changed: %t)", name, stamp, isChanged))
			}
		} else if h.volumeMayOmit(name, now, index, maxBytes) {
			continue
		} else if !entry.Type.IsDir() {
			differences = append(differences, fmt.Sprintf("omitted: %q (%.1s %q)", name, entry.Type, entry.Content))
		}
		for ; name != modelVolumePath; name = path.Dir(name) {
			isSaved[name] = true
		}
	}
	h.report(s.id, differences)
	s.wanted = now.Filter(func(name string) bool { return isSaved[name] })
	s.unsaved = now.Filter(func(name string) bool { return !isSaved[name] })
	return s
}

// volumeMayOmit reports whether a save has a valid reason to lack an entry, and gives that reason in its index.
func (h *history) volumeMayOmit(name string, volume filetest.Tree, index *clientIndex, maxBytes int64) bool {
	switch entry, relative := volume[name], strings.TrimPrefix(name, modelVolumePath+"/"); {
	case isUnsafeName(relative):
		return index.skips(relative, "name")
	case entry.Type == fs.ModeSymlink:
		isInside := strings.HasPrefix(entry.Content, path.Join(h.root, modelVolumePath)+"/")
		return (!isInside || isUnsafeName(entry.Content)) && index.skips(relative, "link-outside")
	case entry.Type.IsDir():
		// A folder that is not empty is only restored for its entries.
		return len(volume.Filter(func(other string) bool { return path.Dir(other) == name })) > 0
	default:
		return index.skips(relative, "too-large") && !index.hasRoomFor(entry.Size, maxBytes)
	}
}

// restoreVolume opens the volume for the next run. A reused pod must keep its unsaved entries, unless the save
// needs their paths.
func (h *history) restoreVolume(s *volumeSave, unsaved filetest.Tree) {
	h.attempt++
	h.note("restore the volume from %s", s.id)
	volume := fields{"folder": modelVolume, "seed": seed, "salt": salt, "line": fmt.Sprint("run-", h.attempt)}
	for _, root := range s.roots {
		volume["from"] = fields{"root": root, "seed": seed, "salt": salt}
	}
	h.stored[modelVolume] = maps.Clone(s.chunks)
	h.sendOrder(fields{"seed": seed, "salt": salt, "attempt": h.attempt, "volumes": []fields{volume}}, s.chunks)

	got := h.scanVolume()
	restored := got.Filter(func(name string) bool {
		_, isWanted := s.wanted[name]
		_, isUnsaved := unsaved[name]
		// A folder may remain for the sake of a pipe, which a scan does not show.
		mayRemain := got[name].Type.IsDir() && (unsaved != nil || s.unsaved[name].Type.IsDir())
		return isWanted || !isUnsaved && !mayRemain
	})
	differences := filetest.Differences(restored, s.wanted)
	for _, name := range s.wanted.Files(modelVolumePath) {
		if got[name].Modified != s.wanted[name].Modified {
			differences = append(differences, fmt.Sprintf("mtime: %q has %d, wanted %d", name, got[name].Modified, s.wanted[name].Modified))
		}
	}
	for _, name := range unsaved.Files(modelVolumePath) {
		if isReplaced := got[name].Type.IsDir() || s.wanted.IsBlocked(name); !isReplaced && got[name].Content != unsaved[name].Content {
			differences = append(differences, fmt.Sprintf("lost: %q", name))
		}
	}
	h.report("the volume from "+s.id, differences)
}
