package container

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"dekuper.io/agent/internal/exits"
)

// maxAncestors ends a walk up the process tree that reused ids have turned into a circle.
const maxAncestors = 64

// commandOption is a shell's -c, also among other letters.
var commandOption = regexp.MustCompile(`^-[a-z]*c[a-z]*$`)

// lineageOf returns a process and its ancestors below this one, or nil if it is no descendant.
func lineageOf(pid int) (lineage []exits.Process) {
	for pid != os.Getpid() {
		proc, exists := readProcess(pid)
		found := observe([]process{proc})
		if !exists || len(found) == 0 || len(lineage) == maxAncestors {
			return nil
		}
		lineage, pid = append(lineage, found[0].describe(len(lineage) == 0)), proc.parentPID
	}
	return lineage
}

func (p *observed) describe(isReporter bool) exits.Process {
	described := exits.Process{PID: p.pid, Words: strings.Split(strings.TrimSuffix(p.cmdline, "\x00"), "\x00")}
	described.Folder, _ = os.Readlink(p.path("cwd"))
	if isReporter {
		described.Name, described.Environment = nameCommand(p.pid, described.Words), readHead(p.path("environ"))
	}
	switch {
	case p.isShell():
		described.Kind = exits.Shell
		described.Script, described.ScriptText = p.script(described.Words)
	case p.isPython():
		described.Kind = exits.Python
	case p.isAgent():
		described.Kind = exits.Agent
	}
	return described
}

// script returns the name and the text of what a shell runs. The name is "" for `sh -c`.
func (p *observed) script(words []string) (name, text string) {
	for at := 1; at < len(words); at++ {
		word := words[at]
		isOption := strings.HasPrefix(word, "-") || strings.HasPrefix(word, "+")
		if isOption && strings.HasSuffix(strings.ToLower(word), "o") {
			at++ // As in `-o pipefail`.
		} else if !isOption && slices.ContainsFunc(words[1:at], commandOption.MatchString) {
			return "", word
		} else if !isOption {
			name = word
			break
		}
	}
	// The shell may have left the folder in which that name holds, but it has the file open.
	for _, descriptor := range scriptDescriptors {
		if file, _ := os.Readlink(p.path("fd/" + descriptor)); name != "" && strings.HasPrefix(filepath.Base(file), filepath.Base(name)) {
			return name, readHead(p.path("fd/" + descriptor))
		}
	}
	if filepath.IsAbs(name) {
		return name, readHead(name)
	}
	return name, readHead(p.path("cwd/" + name))
}
