package container

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// MappedFiles returns the paths of the files that the task's processes can write through mmap. Such writes
// cause no inotify event.
func (c *Container) MappedFiles() (paths []string) {
	// The query fails if the container has ended, in which case nothing is mapped.
	_ = c.query(queryMappedFiles, queryTimeout, &paths)
	for _, path := range paths {
		for _, area := range c.Private {
			if name, isBelow := strings.CutPrefix(path, area.Place+"/"); isBelow {
				paths = append(paths, area.Dir+"/"+name)
			}
		}
	}
	return paths
}

func findMappedFiles() []string {
	if !hasOwnProc() {
		return nil
	}
	paths := map[string]bool{}
	for _, proc := range descendants() {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", proc.pid))
		for line := range strings.SplitSeq(string(text), "\n") {
			// A line looks like "7f00-7f10 rw-s 00000000 fe:00 1234   /input/table".
			_, rest, _ := strings.Cut(line, " ")
			if start := strings.IndexByte(rest, '/'); start > 3 && rest[1] == 'w' && rest[3] == 's' {
				paths[strings.ReplaceAll(rest[start:], `\012`, "\n")] = true
			}
		}
	}
	return slices.Collect(maps.Keys(paths))
}
