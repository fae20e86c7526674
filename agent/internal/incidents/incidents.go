// Package incidents records what went wrong in a pod that the command's exit code does not show.
//
// Arguments may hold secrets that nobody has declared, so an incident names only programs, files and hosts.
package incidents

import (
	"slices"
	"strings"
	"unicode"
)

// These are the kinds of incidents.
const (
	Crash            = "crash"
	ExitBlocked      = "exit-blocked"
	Failure          = "failure"
	HostRefused      = "host-refused"
	LeftRunning      = "left-running"
	MemoryKill       = "memory-kill"
	NotRun           = "not-run"
	SaveKilled       = "save-killed"
	SharedMemoryFull = "shm-full"
)

// These are the reasons for NotRun.
const (
	NotFound      = "not-found"
	NotExecutable = "not-executable"
	NoPath        = "no-path"
	Unsupported   = "unsupported"
	Failed        = "failed"
)

// These are the stages of a Failure.
const (
	InSetup   = "setup"
	InCommand = "command"
)

// With these limits, the incidents of the largest run fit into the single chunk of its result's bundle.
const (
	maxEntries   = 10
	maxNameBytes = 120
)

// Incident is described in packages/protocol/src/sealed/incidents.ts.
type Incident struct {
	Kind    string `json:"kind"`
	Count   int    `json:"count"`
	Command string `json:"command,omitempty"`
	Reason  string `json:"reason,omitempty"`
	Program string `json:"program,omitempty"`
	Path    string `json:"path,omitempty"`
	Script  string `json:"script,omitempty"`
	Line    int    `json:"line,omitempty"`
	Host    string `json:"host,omitempty"`
	Port    int    `json:"port,omitempty"`
	Stage   string `json:"stage,omitempty"`
	// Error is an exception's type, without its message.
	Error    string `json:"error,omitempty"`
	Place    string `json:"place,omitempty"`
	ExitCode int    `json:"exitCode,omitempty"`

	IsUnhandled bool `json:"isUnhandled,omitempty"`
	IsWriting   bool `json:"isWriting,omitempty"`
}

// List holds incidents of one kind.
type List []Incident

// Add counts one occurrence. Once the list is full, new incidents share an entry without names.
func (l *List) Add(incident Incident) {
	for _, name := range []*string{&incident.Command, &incident.Program, &incident.Path, &incident.Script, &incident.Error, &incident.Place} {
		*name = printable(*name)
	}
	isSame := func(known Incident) bool {
		known.Count = 0
		return known == incident
	}
	if len(*l) >= maxEntries && !slices.ContainsFunc(*l, isSame) {
		incident = Incident{Kind: incident.Kind}
	}
	at := slices.IndexFunc(*l, isSame)
	if at < 0 {
		at, *l = len(*l), append(*l, incident)
	}
	(*l)[at].Count++
}

func printable(text string) string {
	text = strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
	if len(text) > maxNameBytes {
		return strings.ToValidUTF8(text[:maxNameBytes], "") + "…"
	}
	return text
}
