package shellflow

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

const anything = ".*"

var (
	pythonName      = regexp.MustCompile(`^python[\d.]*t?$`)
	interpreterName = regexp.MustCompile(`^(python[\d.]*t?|(ba|da|a|k|z)?sh)$`)
	// A shell expands these in a word without quotes.
	expandedCharacters = regexp.MustCompile(`[*?\[{~]`)
	escapedCharacter   = regexp.MustCompile(`(?s)\\\n|\\(.)`)
)

// ProgramOf returns the name by which a user knows a process: its script's or module's, or else its executable's.
// For `python -c`, it is "-c".
func ProgramOf(words []string) string {
	if at := scriptIndex(words); at > 0 {
		return path.Base(words[at])
	}
	return path.Base(words[0])
}

// scriptIndex returns where an interpreter's script, module or `-c` is among its words, or 0.
func scriptIndex(words []string) int {
	for at := 1; at < len(words) && interpreterName.MatchString(path.Base(words[0])); at++ {
		switch word := words[at]; {
		case word == "-W" || word == "-X" || word[:min(1, len(word))] == "-" && strings.HasSuffix(word, "o"):
			at++
		case word == "-" || !strings.HasPrefix(word, "-") || !strings.HasPrefix(word, "--") && strings.HasSuffix(word, "c"):
			return at
		}
	}
	return 0
}

// spellingsOf returns how a script may have written a process's words. A `#!` line puts an interpreter before them.
func spellingsOf(words []string) []string {
	spell := func(words []string) string {
		return strings.Join(append([]string{programName(words[0])}, words[1:]...), " ")
	}
	if at := scriptIndex(words); at > 0 {
		return []string{spell(words), spell(words[at:])}
	}
	return []string{spell(words)}
}

// programName treats all Pythons alike, because a version manager or an environment's stand-in may start another.
func programName(file string) string {
	return pythonName.ReplaceAllString(file[strings.LastIndexByte(file, '/')+1:], "python")
}

// sitesOf returns the commands that can have started a process: those that fit it with the most literal text, and
// those whose variables or function may stand for that text.
func (f *flow) sitesOf(commands [][]string) (found []*site) {
	var spellings []string
	for _, words := range commands {
		spellings = append(spellings, spellingsOf(words)...)
	}
	scores, best := map[*site]int{}, -1
	for _, one := range f.sites {
		if score := one.score(spellings); score >= 0 {
			scores[one], best = score, max(best, score)
		}
	}
	program := ProgramOf(commands[len(commands)-1])
	var viaVariable []*site
	for _, one := range f.sites {
		if score, fits := scores[one]; fits && f.expandsTo(one.call, program) {
			viaVariable = append(viaVariable, one)
		} else if fits && score == best {
			found = append(found, one)
		}
	}
	if best == 0 && len(viaVariable) > 0 {
		found = nil // Any command that is only a variable fits, such as that of `if $DEBUG`.
	}
	found = append(found, viaVariable...)
	// With `retry python train.py`, the function's "$@" starts the process.
	for _, one := range f.sites {
		_, fits := scores[one]
		isCalled := func(caller *site) bool { return caller.program() != "" && caller.program() == one.function() }
		if fits && one.program() == "" && slices.ContainsFunc(found, isCalled) {
			found = append(found, one)
		}
	}
	return found
}

// expandsTo reports whether a node uses a variable to which the script assigns this text.
func (f *flow) expandsTo(node syntax.Node, text string) bool {
	return contains(node, func(variable *syntax.ParamExp) bool {
		return variable.Param != nil && slices.ContainsFunc(f.values[variable.Param.Value], func(value string) bool {
			return strings.Contains(value, text)
		})
	})
}

// score returns the length of the literal text with which a command fits one of the spellings, or -1. The command may
// begin with words that are gone by then, such as `nohup` or `env A=1`.
func (s *site) score(spellings []string) int {
	if calls("echo", "printf", "[", "test")(s.call) {
		return -1
	}
	for at := range s.call.Args {
		pattern, literal := patternOf(s.call.Args[at:])
		// Otherwise the argument of `mkdir $OUT` would fit any process.
		if at > 0 && strings.HasPrefix(pattern, anything) && (literal == 0 && !calls("eval", "exec", "nohup")(s.call) || s.program() == "") {
			continue
		}
		if start, _, _ := strings.Cut(pattern, " "); !mayBegin(spellings, start) {
			continue
		}
		if whole, err := regexp.Compile(`(?s)^` + pattern + `$`); err == nil && slices.ContainsFunc(spellings, whole.MatchString) {
			return literal
		}
	}
	return -1
}

// mayBegin spares most words the compilation of a pattern.
func mayBegin(spellings []string, start string) bool {
	return strings.ContainsAny(start, `\*`) ||
		slices.ContainsFunc(spellings, func(spelling string) bool { return strings.HasPrefix(spelling, start) })
}

// patternOf returns a regular expression for a command's words after their expansion, and the length of its literal text.
func patternOf(words []*syntax.Word) (pattern string, literal int) {
	var all []string
	for at, word := range words {
		pieces := piecesOf(word.Parts, false)
		if at == 0 {
			pieces = withoutFolder(pieces)
		}
		text := ""
		for _, piece := range pieces {
			if piece == nil {
				text += anything
			} else {
				text, literal = text+regexp.QuoteMeta(*piece), literal+len(*piece)
			}
		}
		all = append(all, text)
	}
	return strings.Join(all, " ?"), literal // A variable may be empty.
}

// piecesOf returns a word's literal texts, with nil for each part that the shell expands.
func piecesOf(parts []syntax.WordPart, isQuoted bool) (pieces []*string) {
	for _, part := range parts {
		var piece *string
		switch part := part.(type) {
		case *syntax.Lit:
			if isQuoted && !strings.Contains(part.Value, `\`) {
				piece = &part.Value
			} else if !isQuoted && !expandedCharacters.MatchString(part.Value) {
				piece = new(escapedCharacter.ReplaceAllString(part.Value, "$1"))
			}
		case *syntax.SglQuoted:
			if !part.Dollar {
				piece = &part.Value
			}
		case *syntax.DblQuoted:
			pieces = append(pieces, piecesOf(part.Parts, true)...)
			continue
		}
		pieces = append(pieces, piece)
	}
	return pieces
}

// withoutFolder returns the pieces of a program's name. A word with spaces is a whole command, for `eval`.
func withoutFolder(pieces []*string) []*string {
	if slices.ContainsFunc(pieces, func(piece *string) bool { return piece != nil && strings.Contains(*piece, " ") }) {
		return pieces
	}
	for at, piece := range slices.Backward(pieces) {
		if piece != nil && (at == 0 || strings.Contains(*piece, "/")) {
			if name := programName(*piece); name != "python" || at == len(pieces)-1 {
				return append([]*string{&name}, pieces[at+1:]...)
			}
			return []*string{new("python")} // As in `python$VERSION`.
		}
	}
	return pieces
}
