package strict

import (
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// probes answer a question with their exit code, so theirs is no failure before `&&`.
var probes = strings.Fields("[ test cmp command diff grep egrep fgrep hash pgrep type which")

// runTrapsFirst is for bash, which otherwise decides to exit before it runs the trap of a signal that has just arrived.
const runTrapsFirst = `[ -z "${BASH_VERSION-}" ] || { set -E; trap : ERR; }; `

// routineTraps run while the script goes on as usual.
var routineTraps = regexp.MustCompile(`^(SIG)?(ERR|DEBUG|RETURN|CHLD|ALRM|PIPE|WINCH)$`)

// functions defines what a rewritten script calls. A stage of a pipeline is a process of its own, so it reports
// its failure in a file, which is named after the shell that waits for it. Each function passes `$?` on.
func (s Shell) functions() string {
	return strings.Join([]string{
		`_dk_status() { return "$1"; }`,
		`_dk_begin() { _dk_e=+e; case $- in *e*) _dk_e=-e;; esac; IFS=' ' read -r _dk_file _dk_code </proc/self/stat || _dk_file=$$`,
		`_dk_file=` + quote(s.Temporary+"/.dekuper-pipe-") + `$_dk_file; [ ! -s "$_dk_file" ] || : >|"$_dk_file"; return "$1"; }`,
		`_dk_set() { set "$2"; return "$1"; }`,
		`_dk_report() { [ "$1" != 0 ] && [ "$_dk_e" = -e ] || return "$1"; [ "$1" != 141 ] || return 0`,
		quote(s.Agent) + ` ` + ReaderLeftCommand + ` && return; echo "$1" >>"$_dk_file"; }`,
		`_dk_end() { [ "$1" = 0 ] && [ -s "$_dk_file" ] || return "$1"; read -r _dk_code <"$_dk_file"; return "$_dk_code"; }`,
		"",
	}, "; ")
}

// call keeps a function out of the trace of `set -x`.
func call(function string) string { return "{ " + function + "; } 2>/dev/null" }

// rewriter copies a script, and inserts text at ascending offsets.
type rewriter struct {
	source  string
	copied  uint
	out     strings.Builder
	hasTrap bool
}

func (r *rewriter) insert(offset uint, text string) {
	r.out.WriteString(r.source[r.copied:offset] + text)
	r.copied = offset
}

func (r *rewriter) script(file *syntax.File) {
	for at, stmt := range file.Stmts {
		r.statement(stmt, position{isLast: at == len(file.Stmts)-1})
	}
}

// position says what becomes of a statement's exit code.
type position struct {
	// isLast is true if it becomes the script's, and isCondition if it decides what runs next.
	isLast, isCondition bool
}

// statement leaves background jobs alone, so that `$!` stays the process that the script expects.
func (r *rewriter) statement(stmt *syntax.Stmt, at position) {
	if stmt.Cmd == nil || stmt.Background || stmt.Negated {
		return
	}
	if stages := stagesOf(stmt); len(stages) > 1 {
		if !at.isCondition || !isProbe(stmt) {
			r.pipeline(stmt, stages)
		}
	} else if list, isList := stmt.Cmd.(*syntax.BinaryCmd); isList {
		r.list(list, at)
	} else if command, isCall := stmt.Cmd.(*syntax.CallExpr); isCall {
		r.trap(command.Args)
	} else {
		r.compound(stmt.Cmd)
	}
}

// trap ends `set -e` when a signal arrives or the shell exits. A `sleep` that the same signal has killed must not cut
// the save short, and a clean-up with nothing to do is no failure.
func (r *rewriter) trap(words []*syntax.Word) {
	if len(words) < 3 || words[0].Lit() != "trap" {
		return
	}
	action, isLiteral := literalOf(words[1])
	isRoutine := func(word *syntax.Word) bool { return routineTraps.MatchString(word.Lit()) }
	if !(isLiteral && (action == "" || action[0] == '-')) && !slices.ContainsFunc(words[2:], isRoutine) {
		r.hasTrap = true
		r.insert(words[1].Pos().Offset(), quote(call("_dk_set $? +e")+" && :; "))
	}
}

// compound does not enter words, because a command substitution computes a value and is no step. In
// `last=$(ls *.pt | tail -1)`, having no file is fine.
func (r *rewriter) compound(command syntax.Command) {
	var conditions []*syntax.Stmt
	syntax.Walk(command, func(node syntax.Node) bool {
		switch node := node.(type) {
		case *syntax.IfClause:
			conditions = append(conditions, node.Cond...)
		case *syntax.WhileClause:
			conditions = append(conditions, node.Cond...)
		case *syntax.Stmt:
			r.statement(node, position{isCondition: slices.Contains(conditions, node)})
			return false
		case *syntax.Word, *syntax.CoprocClause:
			return false
		}
		return true
	})
}

// list makes the left side of `&&` a statement of its own, to which `set -e` applies.
func (r *rewriter) list(list *syntax.BinaryCmd, at position) {
	isAnd := list.Op == syntax.AndStmt
	isSplit := isAnd && !at.isLast && !at.isCondition && !IsCondition(list)
	if isSplit {
		r.insert(list.Pos().Offset(), "{ ")
	}
	r.statement(list.X, position{isCondition: !isSplit})
	if isSplit {
		r.insert(endOf(list.X), "; "+call("_dk_status $?"))
	}
	r.statement(list.Y, at)
	if isSplit {
		r.insert(endOf(list.Y), "; }")
	}
}

// pipeline runs each stage but the last in a subshell that survives its failure, and reports it.
func (r *rewriter) pipeline(whole *syntax.Stmt, stages []*syntax.Stmt) {
	r.insert(whole.Pos().Offset(), "{ "+call("_dk_begin $?")+" && :; ")
	last := len(stages) - 1
	for at, stage := range stages[:last] {
		start := stage.Pos()
		if at == 0 {
			start = whole.Pos() // To dash, `time` is the first stage's program.
		}
		r.insert(start.Offset(), "( "+call("_dk_set $? +e")+" && :; ( "+call(`_dk_set $? "$_dk_e"`)+" && :; ")
		r.statement(stage, position{})
		r.insert(endOf(stage), " ); "+call("_dk_report $?")+" )")
	}
	r.statement(stages[last], position{})
	r.insert(endOf(stages[last]), "; "+call("_dk_end $?")+"; }")
}

// stagesOf returns the stages of a pipeline, or else the statement itself.
func stagesOf(stmt *syntax.Stmt) []*syntax.Stmt {
	switch command := stmt.Cmd.(type) {
	case *syntax.BinaryCmd:
		if command.Op == syntax.Pipe || command.Op == syntax.PipeAll {
			return slices.Concat(stagesOf(command.X), stagesOf(command.Y))
		}
	case *syntax.TimeClause:
		if command.Stmt != nil {
			if stages := stagesOf(command.Stmt); len(stages) > 1 {
				return stages
			}
		}
	}
	return []*syntax.Stmt{stmt}
}

// IsCondition reports whether the left side of `&&` asks a question, so that its failure is an answer.
func IsCondition(list *syntax.BinaryCmd) bool { return isProbe(list.X) || isBranch(list.Y) }

// IsOwnCall reports whether a command is one that the rewriter has inserted. Those pass a failure on, and handle none.
func IsOwnCall(call *syntax.CallExpr) bool {
	return len(call.Args) > 0 && strings.HasPrefix(call.Args[0].Lit(), "_dk_")
}

// isProbe reports whether a statement ends in a test, or in a command whose errors the script discards.
func isProbe(stmt *syntax.Stmt) bool {
	isSilenced := slices.ContainsFunc(stmt.Redirs, func(redirect *syntax.Redirect) bool {
		isErrors := redirect.Op == syntax.RdrAll || redirect.N != nil && redirect.N.Value == "2"
		return isErrors && slices.ContainsFunc(stmt.Redirs, func(to *syntax.Redirect) bool { return to.Word.Lit() == "/dev/null" })
	})
	switch command := stmt.Cmd.(type) {
	case *syntax.TestClause, *syntax.ArithmCmd:
		return true
	case *syntax.BinaryCmd:
		return stmt.Negated || isProbe(command.Y)
	case *syntax.CallExpr:
		if len(command.Args) == 0 {
			return true
		}
		// A variable such as $DEBUG holds `true` or `false`.
		program := command.Args[0].Lit()
		return stmt.Negated || isSilenced || slices.Contains(probes, program) || program == "" && len(command.Args) == 1
	}
	return stmt.Negated || isSilenced
}

// isBranch reports whether a statement only steers the script, so that what precedes its `&&` is a condition. Retries
// are written like that: `for n in 1 2 3; do download && break; done`.
func isBranch(stmt *syntax.Stmt) bool {
	switch command := stmt.Cmd.(type) {
	case *syntax.Block:
		return slices.ContainsFunc(command.Stmts, isBranch)
	case *syntax.CallExpr:
		return len(command.Args) == 0 || slices.Contains([]string{"break", "continue", "exit", "return"}, command.Args[0].Lit())
	}
	return false
}

// endOf returns where a statement ends on its line: before its semicolon, and before the text of a here-document.
func endOf(stmt *syntax.Stmt) (end uint) {
	switch command := stmt.Cmd.(type) {
	case nil:
	case *syntax.BinaryCmd:
		end = endOf(command.Y)
	case *syntax.FuncDecl:
		end = endOf(command.Body)
	case *syntax.TimeClause:
		if end = command.End().Offset(); command.Stmt != nil {
			end = endOf(command.Stmt)
		}
	default:
		end = command.End().Offset()
	}
	for _, redirect := range stmt.Redirs {
		end = max(end, redirect.Word.End().Offset())
	}
	return end
}
