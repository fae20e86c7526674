package sealed

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// numberedName matches folders that hold one save each, such as checkpoint-200, global_step200 and iter_0000200.
var numberedName = regexp.MustCompile(`(?i)^(.*(?:checkpoint|ckpt|step|epoch|iter|iteration)s?[-_=]?)(\d{1,18})$`)

var digits = regexp.MustCompile(`\d+`)

// seriesOf gives the same name to the files of all steps and all ranks.
func seriesOf(name string) string { return digits.ReplaceAllString(name, "N") }

// libraries have a file by which their folders are known, and one that they write last.
var libraries = []struct{ prefix, first, last string }{
	{"checkpoint-", "training_args.bin", "trainer_state.json"}, // Trainer
	{"", "__0_0.distcp", ".metadata"},                          // torch.distributed.checkpoint
}

// seriesSoFar is what the looks at a series have shown, for a script that deletes each folder after the next.
type seriesSoFar struct {
	newest  int64
	changes int            // Of the newest number.
	kinds   map[string]int // The most of each that a folder had.
}

// isComplete notes a folder, and tells whether it has all that several earlier ones had.
func (s *seriesSoFar) isComplete(folder *numberedFolder) bool {
	if folder.number != s.newest {
		s.newest, s.changes = folder.number, s.changes+1
	}
	has, _ := folder.kinds()
	isComplete := s.changes > 3
	for kind, count := range s.kinds {
		isComplete = isComplete && has[kind] >= count
	}
	for kind, count := range has {
		if !slices.ContainsFunc(folder.files, (*treeFile).isHalf) {
			s.kinds[kind] = max(s.kinds[kind], count)
		}
	}
	return isComplete
}

// numberedFolder holds one save.
type numberedFolder struct {
	location
	number int64
	files  []*treeFile
}

// numberedAt returns the outermost numbered folder on a path, the name that it shares with its siblings, and its number.
func numberedAt(folder string) (found, series string, number int64) {
	for name := range strings.SplitSeq(folder, "/") {
		parent := found
		found = path.Join(found, name)
		if name == "" || name[len(name)-1] < '0' || name[len(name)-1] > '9' {
			continue
		}
		if match := numberedName.FindStringSubmatch(name); match != nil {
			number, _ = strconv.ParseInt(match[2], 10, 64)
			return found, path.Join(parent, match[1]), number
		}
	}
	return "", "", 0
}

// numberedIn returns the numbered folders of a tree by their series, the newest first.
func numberedIn(t *tree) map[location][]*numberedFolder {
	all, byPath := map[location][]*numberedFolder{}, map[location]*numberedFolder{}
	folderOf := func(name string, isWork bool) *numberedFolder {
		found, series, number := numberedAt(name)
		at := location{found, isWork}
		if found != "" && byPath[at] == nil {
			byPath[at] = &numberedFolder{location: at, number: number}
			all[location{series, isWork}] = append(all[location{series, isWork}], byPath[at])
		}
		return byPath[at]
	}
	for _, file := range t.Files {
		if folder := folderOf(path.Dir(file.Path), file.Work); folder != nil && !isRecord(file.Path) {
			folder.files = append(folder.files, file)
		}
	}
	for _, folder := range t.Folders {
		folderOf(folder.Path, folder.Work)
	}
	for _, series := range all {
		slices.SortFunc(series, func(a, b *numberedFolder) int { return cmp.Compare(b.number, a.number) })
	}
	return all
}

// kinds counts the folder's files by their series, and has the name of one of each.
func (n *numberedFolder) kinds() (counts map[string]int, names map[string]string) {
	counts, names = map[string]int{}, map[string]string{}
	for _, file := range n.files {
		name := strings.TrimPrefix(file.Path, n.path+"/")
		counts[seriesOf(name)]++
		names[seriesOf(name)] = name
	}
	return counts, names
}

func (n *numberedFolder) has(name string) bool {
	return slices.ContainsFunc(n.files, func(file *treeFile) bool { return file.Path == n.path+"/"+name })
}

// holdsAModel tells a save from a folder of samples or plots.
func (n *numberedFolder) holdsAModel() bool {
	return slices.ContainsFunc(n.files, func(file *treeFile) bool {
		ending := path.Ext(file.Path)
		return slices.Contains(saveEndings, ending) || ending == ".bin" || ending == ".distcp" || path.Base(file.Path) == "config.json"
	})
}

// mayGrow tells whether a folder was written so lately that more files may follow, or would have.
func (n *numberedFolder) mayGrow(hasEnded bool, cut Cut, now time.Time) bool {
	var written time.Time
	for _, file := range n.files {
		if modified := time.Unix(0, file.listed.modified); modified.After(written) {
			written = modified
		}
	}
	for _, library := range libraries {
		if n.has(library.last) {
			return false
		}
	}
	if !hasEnded {
		return now.Sub(written) < longestRest
	}
	// Trainer begins with the model. A script that saves on SIGTERM, or fails after a save, may have written all that it wants.
	isTrainers := strings.HasPrefix(path.Base(n.path), "checkpoint-") && (n.has("config.json") || n.has("adapter_config.json"))
	return isTrainers && (cut.IsKilled && cut.FailedAt.Sub(written) < longestRest || cut.TermAt.After(written) && cut.TermAt.Sub(written) < longestRest)
}

// lackOf says why the newest folder of a series is no whole save, or returns "".
func lackOf(series []*numberedFolder) string {
	newest := series[0]
	if len(newest.files) == 0 {
		return "it is empty"
	}
	for _, library := range libraries {
		if strings.HasPrefix(path.Base(newest.path), library.prefix) && newest.has(library.first) && !newest.has(library.last) {
			return "it lacks " + library.last
		}
	}
	// It needs what the two folders before it have in common. One alone may have more, such as the mark of the best.
	if before := series[1:min(3, len(series))]; len(before) > 0 {
		has, _ := newest.kinds()
		last, names := before[0].kinds()
		other, _ := before[len(before)-1].kinds()
		// Restored files have whole milliseconds. They may be those of another number of processes.
		isSameCrew := len(before[0].files) > 0 && before[0].files[0].listed.modified%int64(time.Millisecond) != 0
		var lacking []string
		for kind := range last {
			if needed := min(last[kind], other[kind]); has[kind] < needed && (has[kind] == 0 || isSameCrew) {
				lacking = append(lacking, names[kind])
			}
		}
		if slices.Sort(lacking); len(lacking) > 0 {
			return "it lacks " + strings.Join(lacking[:min(3, len(lacking))], ", ")
		}
	}
	if at := slices.IndexFunc(newest.files, (*treeFile).isHalf); at >= 0 {
		return path.Base(newest.files[at].Path) + " is half-written"
	}
	return ""
}

func (f *treeFile) isHalf() bool { return f.Unfinished || f.earlier != nil && !f.earlier.matches(f) }

// HeldBack is a numbered folder that is no whole save. A script that loads its newest folder would fail on it in every attempt.
type HeldBack struct {
	Path string `json:"path"`
	Why  string `json:"why"`
	work bool
	// isOnly: its series has no other folder.
	isOnly bool
}

func (h HeldBack) has(at location) bool {
	return at.isWork == h.work && (at.path == h.Path || strings.HasPrefix(at.path, h.Path+"/"))
}

func isHeldBack(folders []HeldBack, at location) bool {
	return slices.ContainsFunc(folders, func(folder HeldBack) bool { return folder.has(at) })
}

// unfinishedIn returns the folders to hold back. A first folder has none to be compared with: `isFresh` tells whether it may still
// grow. Outside the checkpoint folder, only those of models count.
func (f *Folder) unfinishedIn(t *tree, isFresh func(*numberedFolder) bool) (found []HeldBack) {
	if f.isVolume {
		return nil
	}
	all := numberedIn(t)
	for _, name := range slices.SortedFunc(maps.Keys(all), func(a, b location) int { return cmp.Compare(a.path, b.path) }) {
		series := all[name]
		why := lackOf(series)
		if why == "" && len(series) == 1 && isFresh != nil && !f.soFar(name).isComplete(series[0]) && isFresh(series[0]) {
			why = "it was being written"
		}
		isSave := f.steady || slices.ContainsFunc(series, (*numberedFolder).holdsAModel) ||
			len(series) == 1 && len(series[0].files) == 0 && path.Base(name.path) == "checkpoint-"
		if why != "" && isSave {
			found = append(found, HeldBack{series[0].path, why, name.isWork, len(series) == 1})
		}
	}
	return found
}

func (f *Folder) soFar(series location) *seriesSoFar {
	if f.numbered == nil {
		f.numbered = map[location]*seriesSoFar{}
	}
	if f.numbered[series] == nil {
		f.numbered[series] = &seriesSoFar{kinds: map[string]int{}}
	}
	return f.numbered[series]
}
