package sealed

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
)

// bulkyShare says that a folder is bulky if it alone has a tenth of the files that an Area may have.
const bulkyShare = 10

// crowding has the folders of an Area that all later listings exclude for having too many files.
//
// It excludes the deepest folder that explains the excess, so that a save beside a dataset is kept. That folder is
// excluded whole, because a script would mistake a partly restored dataset for a complete one.
type crowding struct {
	lock     sync.RWMutex
	excluded map[string]bool
	// sharded is the set of folders in which the excess is spread over several bulky subfolders. All of these are
	// excluded, also the ones that would fit once the others are gone.
	sharded map[string]bool
}

// isContainer is true for the top and for hidden folders such as .cache, which many programs share. Excluding one
// affects only the entries that lie directly in it.
func isContainer(folder string) bool {
	return !slices.ContainsFunc(strings.Split(folder, "/"), func(name string) bool { return !strings.HasPrefix(name, ".") })
}

func (c *crowding) has(folder string) bool {
	c.lock.RLock()
	defer c.lock.RUnlock()
	return c.excluded[folder]
}

func (c *crowding) excludesFolder(folder string) bool { return c.has(folder) && !isContainer(folder) }

func (c *crowding) excludesEntry(name string) bool { return c.has(path.Dir(name)) }

// excludeMore reports whether it has excluded entries of this listing, which must then be made again.
func (c *crowding) excludeMore(listed *listing) bool {
	c.lock.Lock()
	defer c.lock.Unlock()
	if !listed.isCrowded() && len(c.sharded) == 0 {
		return false
	}
	if c.excluded == nil {
		c.excluded, c.sharded = map[string]bool{}, map[string]bool{}
	}
	counts, bulky := countEntries(listed), max(2, cmp.Or(listed.area.maxFiles, maxPrivateFiles)/bulkyShare)
	before := len(c.excluded)
	for folder, count := range counts {
		if c.sharded[path.Dir(folder)] && count >= bulky {
			c.excluded[folder] = true
		}
	}
	if len(c.excluded) == before && listed.isCrowded() {
		c.excludeLargest(counts, bulky)
	}
	return len(c.excluded) > before
}

// countEntries returns the number of entries below each folder. A container counts only its own.
func countEntries(listed *listing) map[string]int {
	counts := map[string]int{}
	for entry := range listed.locations() {
		for folder, top := path.Dir(entry.path), topVisibleFolder(entry.path); ; folder = path.Dir(folder) {
			if counts[folder]++; folder == top {
				break
			}
		}
	}
	return counts
}

func (c *crowding) excludeLargest(counts map[string]int, bulky int) {
	folders := slices.Sorted(maps.Keys(counts)) // Parents come first, and so win a tie.
	largestOf := func(folders []string) string {
		return slices.MaxFunc(folders, func(a, b string) int { return counts[a] - counts[b] })
	}
	folder := largestOf(folders)
	for !isContainer(folder) {
		inside := slices.DeleteFunc(slices.Clone(folders), func(name string) bool { return path.Dir(name) != folder || counts[name] < bulky })
		total := 0
		for _, name := range inside {
			total += counts[name]
		}
		if 2*total < counts[folder] {
			break
		}
		// The listing ends at the limit, so of three large shards it shows the first as the only large one.
		hasLostSubfolder := slices.ContainsFunc(slices.Collect(maps.Keys(c.excluded)), func(name string) bool { return path.Dir(name) == folder })
		if largest := largestOf(inside); 2*counts[largest] >= counts[folder] && !hasLostSubfolder {
			folder = largest
			continue
		}
		c.sharded[folder] = true
		for _, name := range inside {
			c.excluded[name] = true
		}
		return
	}
	c.excluded[folder] = true
}

// nameExcluded lists the excluded folders as skipped. It also drops their parents if nothing else is in them, since a
// script may take the existence of data/ as proof that it has data/train.
func (c *crowding) nameExcluded(listed *listing) {
	c.lock.RLock()
	defer c.lock.RUnlock()
	if len(c.excluded) == 0 {
		return
	}
	emptied := map[string]bool{}
	for _, folder := range slices.Sorted(maps.Keys(c.excluded)) {
		listed.skip(folder, tooManyFiles)
		for ; folder != "."; folder = path.Dir(folder) {
			emptied[folder] = true
		}
	}
	parents := maps.Clone(emptied)
	for entry := range listed.locations() {
		if parents[entry.path] {
			continue
		}
		for name := entry.path; strings.Contains(name, "/"); {
			name = path.Dir(name)
			delete(emptied, name)
		}
	}
	listed.Folders = slices.DeleteFunc(listed.Folders, func(folder treeFolder) bool { return emptied[folder.Path] })
}
