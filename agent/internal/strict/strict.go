// Package strict makes a task's `command` and `setup` fail when one of their steps does.
//
// `set -e` alone misses a failure before `|` or `&&`. `set -o pipefail` is no remedy, because dash lacks it and it
// takes `yes | head` for a failure. So the script gets a few calls to functions in plain POSIX shell, on its own
// lines, which keeps the line numbers in error messages. After `set +e`, it behaves as written. The scripts that
// it starts from files are not touched.
package strict

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// Shell says where a rewritten script finds what it needs in its container.
type Shell struct {
	// Agent is the path of this program, for ReaderLeftCommand.
	Agent string
	// Temporary is a writable folder.
	Temporary string
}

var (
	shellName = regexp.MustCompile(`^(ba|da|a|k|z)?sh$`)
	// commandOption is -c, also among other letters.
	commandOption = regexp.MustCompile(`^-[a-z]*c[a-z]*$`)
	// handOver ends the wrapper with which a client passes the script in $1 to another shell. It must match
	// packages/project/src/command/interpreter.ts.
	handOver = regexp.MustCompile(`^exec .* -c "(\$\{DEKUPER_SETUP_HOOK-\})?\$1"$`)
	// needsOwnText matches scripts that read the statuses of a pipeline, or send their functions to another shell.
	needsOwnText = regexp.MustCompile(`(?i)pipestatus|\b(export|declare|typeset) -x?f`)
)

// Command returns a command's words with its script made strict, if it has the form `sh -c SCRIPT`.
func (s Shell) Command(words []string) []string {
	at := slices.IndexFunc(words, commandOption.MatchString) + 1
	if at < 2 || at == len(words) || !shellName.MatchString(path.Base(words[0])) || !areOptions(words[1:at]) {
		return words
	}
	if handOver.MatchString(words[at]) && len(words) == at+3 {
		at += 2
	}
	words = slices.Clone(words)
	words[at] = s.Script(words[at])
	return words
}

// areOptions tells `bash -o pipefail -c` from `bash train.sh -c`.
func areOptions(words []string) bool {
	for at, word := range words {
		isValue := at > 0 && strings.HasSuffix(strings.ToLower(words[at-1]), "o")
		if !isValue && !strings.HasPrefix(word, "-") {
			return false
		}
	}
	return true
}

// Script returns the strict form of a shell script.
func (s Shell) Script(script string) string {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil { // The shell will report the mistake, or knows more syntax.
		return "set -e; " + script
	}
	if len(file.Stmts) == 1 {
		if call, isCall := file.Stmts[0].Cmd.(*syntax.CallExpr); isCall {
			return s.rewriteCall(script, call)
		}
	}
	if at := len(file.Stmts) - 2; at >= 0 && handOver.MatchString(textOf(script, file.Stmts[at+1])) {
		// A setup passes its script on with `set -- SCRIPT`.
		if call, isCall := file.Stmts[at].Cmd.(*syntax.CallExpr); isCall && len(call.Args) == 3 {
			if inner, isLiteral := literalOf(call.Args[2]); isLiteral {
				return replace(script, call.Args[2], s.Script(inner))
			}
		}
	}
	r := rewriter{source: script}
	if !needsOwnText.MatchString(script) {
		r.script(file)
	}
	if r.out.Len() == 0 {
		return "set -e; " + script
	}
	prelude := s.functions()
	if r.hasTrap && !strings.Contains(script, " ERR") {
		prelude += runTrapsFirst
	}
	return prelude + "set -e; " + r.out.String() + script[r.copied:]
}

// rewriteCall handles a script with one simple command, which has steps only if it is `bash -c SCRIPT`.
func (s Shell) rewriteCall(script string, call *syntax.CallExpr) string {
	var words []string
	for _, argument := range call.Args {
		word, isLiteral := literalOf(argument)
		if !isLiteral {
			break
		}
		words = append(words, word)
	}
	for at, word := range s.Command(words) {
		if word != words[at] {
			return replace(script, call.Args[at], word)
		}
	}
	return script
}

// literalOf returns the value of a word that has only quotes and plain text.
func literalOf(word *syntax.Word) (value string, isLiteral bool) {
	for _, part := range word.Parts {
		switch part := part.(type) {
		case *syntax.SglQuoted:
			if part.Dollar {
				return "", false
			}
			value += part.Value
		case *syntax.DblQuoted:
			text := (&syntax.Word{Parts: part.Parts}).Lit()
			if text == "" && len(part.Parts) > 0 || strings.Contains(text, `\`) {
				return "", false
			}
			value += text
		case *syntax.Lit:
			text := strings.ReplaceAll(part.Value, `\'`, "'")
			if strings.ContainsAny(text, `\*?[{~`) {
				return "", false
			}
			value += text
		default:
			return "", false
		}
	}
	return value, true
}

func textOf(script string, node syntax.Node) string {
	return script[node.Pos().Offset():node.End().Offset()]
}

func replace(script string, word *syntax.Word, value string) string {
	return script[:word.Pos().Offset()] + quote(value) + script[word.End().Offset():]
}

func quote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
