// Package setupinputs decides whether the next run in a kept pod must repeat the task's setup script.
//
// Always repeating it would be slow, and lines such as `git clone` fail the second time. So the agent observes
// which uploaded files the script opens, and guarantees that a change of any of them repeats it. A script that could
// not be observed is always repeated.
//
// Linux does not report who lists a folder, looks up a file's existence or date, or reads a variable. Judge repeats
// the script where one of these is likely, and a verdict to skip names the changes that it has let pass.
package setupinputs

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

const (
	// A larger upload could use up the agent's memory, or the watches that snapshots need.
	maxEntries = 100_000
	maxFolders = 5000
	// maxHashedBytes limits how much of the opened files is compared by content. The rest count by size and date.
	maxHashedBytes = 256 << 20
	// Only files up to this size are searched for the names of variables.
	maxScriptBytes  = 1 << 20
	maxNamedChanges = 3
)

// Task is what a setup script can see.
type Task struct {
	Script, Dir string
	// Paths has the uploaded entries of Dir. The value is false for a folder.
	Paths map[string]bool
	// Variables are those that the user has set.
	Variables map[string]string
}

// version is zero for an entry that is missing.
type version struct {
	mode        fs.FileMode
	size, mtime int64
	// content is a symlink's target, or a file's hash.
	content string
}

// Record describes the inputs of a setup script that has succeeded.
type Record struct {
	variables map[string]string
	// versions is nil if the script could not be observed.
	versions map[string]version
	// used has the files that the script has opened, and the entries that it has changed.
	used map[string]bool
	// madeFolders is a sign that the script would collide with its own output.
	madeFolders bool
}

// Verdict says whether to repeat the script, with a line for the task's log.
type Verdict struct {
	Repeats bool
	Message string
}

// Judge compares the record with the next run's task, whose inputs must be in place.
func (r *Record) Judge(next Task) Verdict {
	root, err := os.OpenRoot(next.Dir)
	if err == nil {
		defer root.Close()
	}
	if err != nil || r.versions == nil || len(next.Paths) > maxEntries {
		return Verdict{true, "The setup runs again, because its inputs could not be observed."}
	}
	var passed []string
	readKinds := r.readKinds()
	for _, name := range sortedKeys(r.versions, next.Paths) {
		old, existed := r.versions[name]
		_, exists := next.Paths[name]
		if existed && exists && old == versionOf(root, name, old.content != "") {
			continue
		}
		if r.used[name] || old.mode&fs.ModeSymlink != 0 {
			return repeat(name)
		}
		// Git renames its objects with every commit, and a script that cares also opens HEAD or the index.
		if strings.Contains("/"+name, "/.git/") {
			continue
		}
		// The script may have listed any folder. That is worth a collision only if it has read files of this kind.
		if existed != exists && (!r.madeFolders || readKinds[kindOf(name)]) {
			return repeat(name)
		}
		passed = append(passed, name)
	}
	for _, name := range sortedKeys(r.variables, next.Variables) {
		old, existed := r.variables[name]
		if value, exists := next.Variables[name]; existed == exists && old == value {
			continue
		}
		if r.mentions(root, next.Script, name) {
			return repeat("$" + name)
		}
		passed = slices.Insert(passed, 0, "$"+name)
	}
	if len(passed) == 0 {
		return skip("its inputs are unchanged")
	}
	names := strings.Join(passed[:min(len(passed), maxNamedChanges)], ", ")
	if more := len(passed) - maxNamedChanges; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return skip("it was not seen to use the changed " + names)
}

func repeat(changed string) Verdict {
	return Verdict{true, fmt.Sprintf("The setup runs again, because %s has changed.", changed)}
}

func skip(reason string) Verdict {
	return Verdict{false, fmt.Sprintf("The setup is skipped, because %s. --rebuild repeats it.", reason)}
}

// kindOf returns the glob that would typically match a file, such as `src/*.c`.
func kindOf(name string) string { return path.Join(path.Dir(name), "*"+path.Ext(name)) }

func (r *Record) readKinds() map[string]bool {
	kinds := map[string]bool{}
	for name := range r.used {
		if old, found := r.versions[name]; found && old.mode.IsRegular() {
			kinds[kindOf(name)] = true
		}
	}
	return kinds
}

// mentions reports whether the script, or a file that it has opened, has a variable's name.
func (r *Record) mentions(root *os.Root, script, variable string) bool {
	// A short name also occurs in base64, such as that of the packed installer.
	word := regexp.MustCompile(`(^|[^\w+/])` + regexp.QuoteMeta(variable) + `\b`)
	if word.MatchString(script) {
		return true
	}
	for name := range r.used {
		if old := r.versions[name]; old.content != "" && old.size <= maxScriptBytes {
			var text strings.Builder
			if copyFile(&text, root, name, old.size) == nil && word.MatchString(text.String()) {
				return true
			}
		}
	}
	return false
}

func versionOf(root *os.Root, name string, isHashed bool) version {
	info, err := root.Lstat(name)
	switch {
	case err != nil:
		return version{}
	case info.IsDir():
		return version{mode: fs.ModeDir}
	case !info.Mode().IsRegular():
		target, _ := root.Readlink(name)
		return version{mode: info.Mode().Type(), content: target}
	}
	if hash := sha256.New(); isHashed && info.Size() <= maxHashedBytes && copyFile(hash, root, name, info.Size()) == nil {
		return version{mode: info.Mode(), size: info.Size(), content: string(hash.Sum(nil))}
	}
	return version{mode: info.Mode(), size: info.Size(), mtime: info.ModTime().UnixNano()}
}

// copyFile does not block if the task has just replaced the file with a pipe.
func copyFile(to io.Writer, root *os.Root, name string, size int64) error {
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.Copy(to, io.NewSectionReader(file, 0, size))
	return err
}

func sortedKeys[A, B any](one map[string]A, other map[string]B) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(one)), maps.Keys(other))
	slices.Sort(keys)
	return slices.Compact(keys)
}
