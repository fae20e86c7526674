package sealed

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"dekuper.io/agent/internal/activity"
)

// Strays and the home and temporary folders are a snapshot's scratch data. They are sent last, and get only the room and
// the time that the other folders leave. What does not fit is omitted in whole groups (see groupOf), because a
// script would mistake part of a dataset for all of it.

// firstScratchBytes is the smallest Wish.ScratchBytes that the daemon asks for. It must match
// oracle/src/leases/snapshot-copy.ts.
const firstScratchBytes = 8 << 20

// These are further reasons for tree.Skipped. With outdated, the snapshot has an earlier version of the entry.
const (
	noTime   = "no-time"
	outdated = "outdated"
)

// scratchGroup is a set of entries that a snapshot includes either completely or not at all.
type scratchGroup struct {
	folder *Folder
	name   string
	// paths holds the group's folder, or its files if they lie at the top.
	paths                  map[string]bool
	diskBytes, unsentBytes int64
	// omittedFor is the reason why the snapshot lacks the group, or "".
	omittedFor string
}

// groupOf returns the name of a file's group, and the path by which the user knows the group. The group is the
// file's topVisibleFolder. Files at the top form a group if their names differ only in numbers.
func groupOf(file string) (name, shown string) {
	if folder := topVisibleFolder(file); folder != "." {
		return folder + "/", folder
	}
	return activity.SeriesOf(file), file
}

// contains reports whether a file, symlink or folder belongs to the group.
func (g *scratchGroup) contains(entry string) bool {
	name, _ := groupOf(entry)
	return name == g.name || entry+"/" == g.name
}

// groupScratch returns the groups in the listing of a home or temporary folder, by name.
func (c *Capturer) groupScratch(listed *listing, s *snapshot) map[string]*scratchGroup {
	groups := map[string]*scratchGroup{}
	for _, file := range listed.Files {
		name, shown := groupOf(file.Path)
		if groups[name] == nil {
			groups[name] = &scratchGroup{folder: c.folder, name: name, paths: map[string]bool{}}
		}
		groups[name].paths[shown] = true
		groups[name].diskBytes += file.room
	}
	known := c.folder.saved.knownChunks()
	for _, piece := range unsentPieces(listed.Files, func(id identity) bool { return s.has[known[id].name] }) {
		name, _ := groupOf(piece.file.Path)
		groups[name].unsentBytes = min(groups[name].unsentBytes+piece.length, groups[name].diskBytes)
	}
	return groups
}

// omitLargest omits the largest groups until the others fit into budget.
func omitLargest(groups []*scratchGroup, budget int64, reason string, bytesOf func(*scratchGroup) int64) {
	slices.SortFunc(groups, func(a, b *scratchGroup) int {
		return cmp.Or(
			cmp.Compare(bytesOf(a), bytesOf(b)),
			cmp.Compare(a.folder.area.Name, b.folder.area.Name),
			cmp.Compare(a.name, b.name),
		)
	})
	for _, group := range groups {
		if group.omittedFor == "" {
			if budget -= bytesOf(group); budget < 0 {
				group.omittedFor = reason
			}
		}
	}
}

// sendScratch sends a capture of each folder, and adds their entries to the output's listing. Their
// files never share a chunk with ordinary files. It returns the groups that it has omitted.
func sendScratch(
	ctx context.Context,
	s *snapshot,
	folders []*Folder,
	scratch []*capture,
	output *listing,
	options Wish,
) (omitted []*scratchGroup, err error) {
	var all []*scratchGroup
	groups := make([]map[string]*scratchGroup, len(scratch))
	for i, private := range folders {
		groups[i] = private.Capturer.groupScratch(scratch[i].listing, s)
		all = slices.AppendSeq(all, maps.Values(groups[i]))
	}
	// A result keeps every file that fits, even if the rest of the file's folder does not.
	if !options.IsResult {
		omitLargest(all, options.MaxBytes-output.diskBytes(), noRoom, func(g *scratchGroup) int64 { return g.diskBytes })
	}
	if options.ScratchBytes > 0 {
		omitLargest(all, options.ScratchBytes, noTime, func(g *scratchGroup) int64 { return g.unsentBytes })
	}
	for i, private := range folders {
		listed := scratch[i]
		isOmitted := func(entry location) bool {
			name, _ := groupOf(entry.path)
			group := cmp.Or(groups[i][entry.path+"/"], groups[i][name])
			return group != nil && group.omittedFor != ""
		}
		listed.remove(isOmitted)
		listed.fit(options.MaxBytes - output.diskBytes())
		spoiled, err := private.Capturer.send(ctx, s, listed, options.ScratchBytes > 0)
		if err != nil {
			return nil, err
		}
		// Stray files are not held, so one growing log would keep its folder out of every snapshot.
		if len(spoiled) > 0 && !options.Ended && private.area.Name != strayArea {
			for file := range spoiled {
				name, _ := groupOf(file.Path)
				groups[i][name].omittedFor = unfinished
			}
			listed.remove(isOmitted)
		}
		listed.fit(options.MaxBytes - output.diskBytes())
		private.area.addTo(output, listed.listing)
	}
	return slices.DeleteFunc(all, func(group *scratchGroup) bool { return group.omittedFor == "" }), nil
}

// savedScratch holds the scratch entries of an earlier snapshot.
type savedScratch struct {
	*tree
	chunkSizes map[string]int
}

func (s *savedScratch) isStored(storedChunks map[string]bool) bool {
	for name := range s.chunkSizes {
		if !storedChunks[name] {
			return false
		}
	}
	return true
}

// storedScratch returns the scratch entries of the newest snapshot that the receiver has kept, or nil.
func (r *saveRecord) storedScratch(storedChunks map[string]bool) *savedScratch {
	for _, saved := range r.scratch {
		if saved != nil && saved.isStored(storedChunks) {
			return saved
		}
	}
	return nil
}

// rememberScratch records the scratch entries of a snapshot that was just sent or restored.
func (r *saveRecord) rememberScratch(entries *tree, storedChunks map[string]bool) {
	r.scratch = []*savedScratch{{entries, chunkSizes([]*tree{entries})}, r.storedScratch(storedChunks)}
}

// nameOmitted lists omitted groups in a snapshot's index. With keepsEarlier, a group keeps the version of the
// last snapshot, because the group may be the script's only save.
func (c *Capturer) nameOmitted(s *snapshot, index *tree, omitted []*scratchGroup, keepsEarlier bool) error {
	saved := c.folder.saved.storedScratch(s.has)
	for _, group := range omitted {
		reason, area := group.omittedFor, group.folder.area
		if keepsEarlier && saved != nil && reason != noRoom && area.Name != strayArea {
			earlier := saved.only(func(entry location) bool {
				name, isHere := strings.CutPrefix(entry.path, area.prefix())
				return isHere && group.contains(name)
			})
			if len(earlier.Files) > 0 {
				reason = outdated
				if err := s.addShadowed(index, earlier, saved.chunkSizes); err != nil {
					return err
				}
			}
		}
		for _, name := range slices.Sorted(maps.Keys(group.paths)) {
			index.skip(path.Join(area.Place, name), reason)
		}
	}
	return nil
}

// addShadowed copies entries of an earlier snapshot into index, and names their chunks to the receiver.
func (s *snapshot) addShadowed(index, earlier *tree, chunkSizes map[string]int) error {
	hidden := indexBuilder{listed: &listing{isLeftover: map[location]bool{}}, index: index}
	for entry := range earlier.locations() {
		hidden.listed.isLeftover[entry] = true
	}
	numbers := map[string]int64{}
	for number, name := range index.Parts {
		numbers[name] = int64(number)
	}
	for _, file := range earlier.Files {
		file = new(*file)
		file.Parts = slices.Clone(file.Parts)
		for i, extent := range file.Parts {
			name := earlier.Parts[extent[0]]
			if _, isListed := numbers[name]; !isListed {
				numbers[name] = int64(len(index.Parts))
				index.Parts = append(index.Parts, name)
			}
			file.Parts[i][0] = numbers[name]
			if _, err := s.sendPart(name, chunkSizes[name], nil); err != nil {
				return err
			}
		}
		hidden.addFile(file)
	}
	for _, link := range earlier.Links {
		hidden.addLink(link)
	}
	for _, folder := range earlier.Folders {
		hidden.addFolder(folder)
	}
	return nil
}

// diskBytes returns the total size of the listed files, not counting the holes of sparse files.
func (l *listing) diskBytes() (bytes int64) {
	for _, file := range l.Files {
		bytes += file.room
	}
	return bytes
}
