package incidents

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// maxLineBytes is the length above which a line is not examined.
const maxLineBytes = 1024

// shellPrefix matches how bash, dash and BusyBox begin an error: with a script and a line, or with their own name.
const shellPrefix = `^(?:(?P<script>[^\s:][^:]*): (?:(?:cd|exec|eval|source|\.): )?(?:line )?(?P<line>\d+)|(?:\S*/)?(?:ba|da|a)?sh): (?:eval: )?`

var shellName = regexp.MustCompile(`^(\S*/)?(ba|da|a|z)?sh$`)

// shellErrors has the messages with which a shell, or a program that starts another, gives up on a line. The
// first match counts.
var shellErrors = []struct {
	reason  string
	pattern *regexp.Regexp
}{
	{NotFound, regexp.MustCompile(shellPrefix + `(?:exec: )?(?P<name>[^:]+): (?:command )?not found$`)},
	{NotExecutable, regexp.MustCompile(shellPrefix + `(?P<name>[^:]+): (?:cannot execute|.*bad interpreter|Exec format error)`)},
	{NoPath, regexp.MustCompile(shellPrefix + `(?:cd: |\.: )?[Cc]an(?:no|')t (?:create|open|cd to) '?(?P<name>[^:']+)`)},
	{NoPath, regexp.MustCompile(shellPrefix + `(?:cd: )?(?P<name>[^:]+): No such file or directory$`)},
	{NotExecutable, regexp.MustCompile(shellPrefix + `(?P<name>[^:]+): Permission denied$`)},
	{NotFound, regexp.MustCompile(`^(?P<script>[^\s:]+):(?P<line>\d+): command not found: (?P<name>.+)`)},
	{NotFound, regexp.MustCompile(`^\S+: (?:failed to (?:run command|execute)|can't execute) ['‘]?(?P<name>[^:'’]+)['’]?: No such file`)},
	{NotFound, regexp.MustCompile(`^(?:\S*/)?(?:env|nice|xargs): ['‘]?(?P<name>[^:'’]+)['’]?: No such file`)},
	{NoPath, regexp.MustCompile(`^\S*python[\d.]*: can't open file '(?P<name>[^']+)'`)},
}

// errorWords spares ordinary output the regular expressions. Each of their matches contains one of these.
var errorWords = bytes.Split([]byte("not found|No such|denied|annot |an't |Exec format"), []byte("|"))

func parseShellError(line []byte) (incident Incident, found bool) {
	if !slices.ContainsFunc(errorWords, func(word []byte) bool { return bytes.Contains(line, word) }) {
		return incident, false
	}
	for _, known := range shellErrors {
		match := known.pattern.FindSubmatch(line)
		if match == nil {
			continue
		}
		group := func(name string) string {
			if at := known.pattern.SubexpIndex(name); at >= 0 {
				return string(match[at])
			}
			return ""
		}
		incident = Incident{Kind: NotRun, Reason: known.reason}
		if script := group("script"); !shellName.MatchString(script) {
			incident.Script = script
			number, _ := strconv.ParseUint(group("line"), 10, 31)
			incident.Line = int(number)
		}
		// After a mistake in quoting or a lost backslash, the shell takes arguments for the program's name.
		name := group("name")
		if at := strings.IndexAny(name, " ="); at >= 0 {
			name = name[:at+1] + "…"
		}
		if known.reason == NoPath {
			incident.Path = name
		} else {
			incident.Program = name
		}
		return incident, true
	}
	return incident, false
}

// ShellErrors is a writer that finds the lines that could not run in a command's output. A shell tells nobody
// else about them, and goes on with the next line.
type ShellErrors struct {
	lock  sync.Mutex
	line  []byte
	found List
}

func (s *ShellErrors) Write(text []byte) (int, error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	for piece := range bytes.Lines(text) {
		piece, isWhole := bytes.CutSuffix(piece, []byte("\n"))
		s.line = append(s.line, piece[:min(len(piece), maxLineBytes-len(s.line))]...)
		if !isWhole {
			break
		}
		if len(s.line) < maxLineBytes {
			if incident, found := parseShellError(s.line); found {
				s.found.Add(incident)
			}
		}
		s.line = s.line[:0]
	}
	return len(text), nil
}

// Add records a line that one of the agent's own commands could not run.
func (s *ShellErrors) Add(reason, program string) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.found.Add(Incident{Kind: NotRun, Reason: reason, Program: program})
}

// Take returns the incidents so far, and starts over.
func (s *ShellErrors) Take() (found List) {
	s.lock.Lock()
	defer s.lock.Unlock()
	found, s.found, s.line = s.found, nil, nil
	return found
}
