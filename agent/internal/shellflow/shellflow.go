// Package shellflow reads a shell script to tell what becomes of a program's failure in it.
//
// A shell tells nobody which line it is running, so match.go finds the commands that can have started a process, by
// their words. handling.go then follows the exit code outwards from each. Where several fit and they disagree, the
// failure counts as handled, because a sound run must not be called incomplete.
package shellflow

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// maxFiles limits the files that a script sources, which may source each other.
const maxFiles = 16

// Script is what one shell runs.
type Script struct {
	// Name is the script's path, or "" for the text of `sh -c`.
	Name string
	Text string
	// Options has the shell's own arguments, such as `-e`.
	Options []string
	// Source returns the text of a file that the script sources, or "".
	Source func(name string) string
}

// Fate says what a script does about a failure.
type Fate struct {
	// IsIgnored is true if nothing in the script expects the failure. The script may still end with its exit code.
	IsIgnored bool
	// IsHidden is true if the script certainly does not end with that code.
	IsHidden bool
	// Script and Line are the command's place.
	Script string
	Line   int
}

// site is a simple command in its script.
type site struct {
	call *syntax.CallExpr
	// path has the nodes from the file down to call.
	path []syntax.Node
	file *file
}

type file struct {
	name, text string
	// sourcedAt is nil for the main script.
	sourcedAt *site
}

// flow is a parsed script with the files that it sources.
type flow struct {
	files []*file
	sites []*site
	// text has the shell's options and all files.
	text      string
	functions map[string]*syntax.Stmt
	// values has the words that are assigned to each variable, as written.
	values map[string][]string
	// reads has the paths of each variable's expansions.
	reads map[string][][]syntax.Node
}

// FateOf judges the failure of a program. commands has the words of the shell's child, and of the processes below it
// down to that program. If no command of the script fits them, the failure is not called ignored.
func (s Script) FateOf(commands [][]string) (fate Fate) {
	f := &flow{functions: map[string]*syntax.Stmt{}, values: map[string][]string{}, reads: map[string][][]syntax.Node{}}
	f.text = "set " + strings.Join(s.Options, " ")
	f.add(&file{name: s.Name, text: s.Text}, s.Source)
	found := f.sitesOf(commands)
	if len(found) == 0 {
		return fate
	}
	fate = Fate{IsIgnored: true, IsHidden: true, Script: found[0].file.name, Line: int(found[0].call.Pos().Line())}
	for _, one := range found {
		isHandled, isHidden := f.follow(one, status{program: ProgramOf(commands[len(commands)-1])}, 0)
		fate.IsIgnored, fate.IsHidden = fate.IsIgnored && !isHandled, fate.IsHidden && isHidden && !isHandled
		if int(one.call.Pos().Line()) != fate.Line {
			fate.Line = 0
		}
	}
	return fate
}

func (f *flow) add(source *file, read func(string) string) {
	tree, err := syntax.NewParser().Parse(strings.NewReader(source.text), "")
	if err != nil || len(f.files) >= maxFiles {
		return
	}
	f.files, f.text = append(f.files, source), f.text+"\n"+source.text
	var nodes []syntax.Node
	var sourcing []*site
	syntax.Walk(tree, func(node syntax.Node) bool {
		if node == nil {
			nodes = nodes[:len(nodes)-1]
			return true
		}
		nodes = append(nodes, node)
		switch node := node.(type) {
		case *syntax.FuncDecl:
			if node.Name != nil {
				f.functions[node.Name.Value] = node.Body
			}
		case *syntax.Assign:
			if node.Name != nil {
				f.values[node.Name.Value] = append(f.values[node.Name.Value], source.textOf(node))
			}
		case *syntax.WordIter:
			f.values[node.Name.Value] = append(f.values[node.Name.Value], source.textOf(node))
		case *syntax.ParamExp:
			if node.Param != nil {
				f.reads[node.Param.Value] = append(f.reads[node.Param.Value], slices.Clone(nodes))
			}
		case *syntax.CallExpr:
			if len(node.Args) == 0 {
				break
			}
			found := &site{node, slices.Clone(nodes), source}
			f.sites = append(f.sites, found)
			if len(node.Args) > 1 && (found.program() == "source" || found.program() == ".") {
				sourcing = append(sourcing, found)
			}
		}
		return true
	})
	for _, at := range sourcing {
		name := strings.Trim(source.textOf(at.call.Args[1]), `"'`)
		if strings.ContainsAny(name, "$`") { // The variable usually holds the script's own folder.
			name = path.Join(path.Dir(source.name), path.Base(name))
		}
		if read != nil {
			f.add(&file{name, read(name), at}, read)
		}
	}
}

func (s *site) program() string { return s.call.Args[0].Lit() }

// function returns the name of the function that the command is in, or "".
func (s *site) function() string {
	for _, node := range slices.Backward(s.path) {
		if declared, isFunction := node.(*syntax.FuncDecl); isFunction && declared.Name != nil {
			return declared.Name.Value
		}
	}
	return ""
}

func (f *file) textOf(node syntax.Node) string {
	end := min(node.End().Offset(), uint(len(f.text)))
	return f.text[min(node.Pos().Offset(), end):end]
}

// contains reports whether a node, or one within it, satisfies isWanted.
func contains[T syntax.Node](top syntax.Node, isWanted func(T) bool) (found bool) {
	syntax.Walk(top, func(node syntax.Node) bool {
		if typed, isType := node.(T); isType && isWanted(typed) {
			found = true
		}
		return !found
	})
	return found
}

// calls returns a test for a simple command that runs one of these programs.
func calls(programs ...string) func(*syntax.CallExpr) bool {
	return func(call *syntax.CallExpr) bool {
		return len(call.Args) > 0 && slices.Contains(programs, call.Args[0].Lit())
	}
}
