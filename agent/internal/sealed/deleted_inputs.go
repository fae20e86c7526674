package sealed

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"dekuper.io/agent/internal/activity"
)

// A restart finds its inputs as the command left them, so a script that deletes what it has processed does not
// process it twice. But `tar xf data.tar && rm data.tar && …` then fails. So an input comes back if the command fails
// and reports it missing, and on no weaker evidence: bringing back a processed one would duplicate its results.

// maxRecalls limits the restarts of one run in one pod that bring inputs back, because each repeats paid work.
const maxRecalls = 8

// missingFilePattern matches how programs say that a file is absent.
var missingFilePattern = regexp.MustCompile(`(?i)no such file|not ?found|(n't|not) exist|missing|ENOENT|` +
	`(can ?not|can't|could ?not|couldn't|unable to|failed to) (open|find|stat|access|read|load)`)

// deletedInputs tracks the entries of the working folder that a restore or rollback has left deleted.
type deletedInputs struct {
	// absent has those of the last one, and recalled the set of those that later ones bring back.
	absent   []string
	recalled map[string]bool
	recalls  int
	ofSetup  *setupFiles
}

// withoutRecalled returns the deletions of a snapshot that a restore must repeat.
func (d *deletedInputs) withoutRecalled(deleted []string) []string {
	d.absent = slices.Clone(deleted)
	return slices.DeleteFunc(deleted, func(name string) bool { return d.recalled[name] })
}

// RecallMissedInputs returns the deleted inputs that a command has failed on, given the end of its output.
// areRecalled is true if the next rollback brings back any of them for the first time.
func (r *Restorer) RecallMissedInputs(output string) (paths []string, areRecalled bool) {
	r.folder.lock.RLock()
	absent := r.deletedInputs.absent
	r.folder.lock.RUnlock()
	if len(absent) == 0 {
		return nil, false
	}
	evidence := slices.DeleteFunc(strings.Split(output, "\n"), func(line string) bool { return !missingFilePattern.MatchString(line) })
	paths = slices.DeleteFunc(namedIn(strings.Join(evidence, "\n"), r.folder.work, absent), func(name string) bool {
		_, err := os.Lstat(path.Join(r.folder.work, name))
		return err == nil
	})
	r.folder.lock.Lock()
	defer r.folder.lock.Unlock()
	d := &r.deletedInputs
	if d.recalls == maxRecalls || !slices.ContainsFunc(paths, func(name string) bool { return !d.recalled[name] }) {
		return paths, false
	}
	if d.recalls++; d.recalled == nil {
		d.recalled = map[string]bool{}
	}
	for _, name := range paths {
		d.recalled[name] = true
	}
	return paths, true
}

// namedIn returns the entries that a text names: by their path, a pattern, or a path below them. The command may
// have changed its folder, so a path may lack its start. A loop over numbered archives fails on the first one, so
// a name also stands for those that differ from it only in numbers.
func namedIn(text, work string, entries []string) (named []string) {
	words, patterns := map[string]bool{}, []string{}
	for _, word := range pathsIn(text, work) {
		// A pattern without any letter or digit, such as a banner's asterisks, would match everything.
		if strings.ContainsAny(word, "*?[") && strings.ContainsFunc(word, isAlphanumeric) {
			patterns = append(patterns, word)
		}
		for ; word != "." && word != "/"; word = path.Dir(word) {
			words[word] = true
		}
	}
	isNamed := func(name string) bool {
		if strings.ContainsFunc(name, isSeparator) && strings.Contains(text, name) {
			return true
		}
		for rest, hasMore := name, true; hasMore; _, rest, hasMore = strings.Cut(rest, "/") {
			matches := func(pattern string) bool { isMatch, _ := path.Match(pattern, rest); return isMatch }
			if words[rest] || slices.ContainsFunc(patterns, matches) {
				return true
			}
		}
		return false
	}
	series := map[string]bool{}
	for _, name := range entries {
		if isNamed(name) {
			series[activity.SeriesOf(name)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(entries), func(name string) bool { return !series[activity.SeriesOf(name)] })
}

// pathsIn returns the distinct words of a text, as relative paths where they lie in work.
func pathsIn(text, work string) (paths []string) {
	for word := range strings.FieldsFuncSeq(text, isSeparator) {
		word = strings.TrimPrefix(path.Clean(strings.TrimRight(word, ".")), work+"/")
		for strings.HasPrefix(word, "../") {
			word = word[len("../"):]
		}
		paths = append(paths, word)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

func isSeparator(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune("'\"`‘’“”:;,()<>|&=", r)
}

func isAlphanumeric(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
