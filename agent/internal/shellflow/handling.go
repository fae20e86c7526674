package shellflow

import (
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"dekuper.io/agent/internal/strict"
)

// maxCallDepth ends the search through functions that call each other.
const maxCallDepth = 8

var (
	errexitOption  = regexp.MustCompile(`(?m)^[^#\n]*\bset( +[-+]\w+)* +(-[a-z]*e|-o errexit)`)
	pipefailOption = regexp.MustCompile(`(?m)^[^#\n]*\bset\b[^#\n]*-[a-zA-Z]*o +pipefail`)
	// countingCondition matches the condition of a loop that goes through a list or up to a number.
	countingCondition = regexp.MustCompile(`\b(read|getopts)\b|\$#| -[lg][te] |\(\(`)
	// evidenceCondition matches a condition that looks at what a program has left behind.
	evidenceCondition = regexp.MustCompile(` -[defs] |\bgrep\b`)
)

// status is a failed program's exit code on its way outwards.
type status struct {
	program string
	// isReplaced is true once a later command's code has taken its place.
	isReplaced bool
	// isDropped is true if even `set -e` does not see it.
	isDropped bool
	// isBehindTee is true if a test of the pipeline gets only the code of `tee`.
	isBehindTee bool
	// isWaiting is true once it has become the code of a `wait`.
	isWaiting bool
}

// follow reports whether the script may handle a command's failure, and whether it certainly hides it.
func (f *flow) follow(at *site, code status, depth int) (isHandled, isHidden bool) {
	if f.isTolerant(at) {
		return true, false
	}
	for i := len(at.path) - 2; i >= 0; i-- {
		child := at.path[i+1]
		switch node := at.path[i].(type) {
		case *syntax.Stmt:
			later := statementsAfter(at.path[:i+1])
			if node.Negated && !code.isBehindTee || f.isHandledLater(at.file, at.path[:i+1], code) {
				return true, false
			}
			if node.Background {
				code.isDropped = code.isDropped || !f.hasWaitForOne()
			}
			code.isReplaced = code.isReplaced || node.Background || len(later) > 0 && !isExit(later[0])
		case *syntax.BinaryCmd:
			if node.X == child && f.isHandledBy(node, &code) {
				return true, false
			}
		case *syntax.IfClause:
			if isAmong(node.Cond, child) && !code.isBehindTee {
				return true, false
			}
		case *syntax.WhileClause:
			if isAmong(node.Cond, child) && !code.isBehindTee || isRetryLoop(at.file, node) {
				return true, false
			}
		case *syntax.ForClause:
			if leavesEarly(node.Do) {
				return true, false
			}
		case *syntax.CmdSubst, *syntax.ProcSubst:
			if !f.isOnlyPrinted(at.path[:i]) {
				return true, false
			}
		case *syntax.FuncDecl:
			return f.followAll(f.callersOf(at.function()), code, depth)
		}
	}
	if at.file.sourcedAt != nil {
		return f.followAll([]*site{at.file.sourcedAt}, code, depth)
	}
	return false, code.isDropped || code.isReplaced && !errexitOption.MatchString(f.text)
}

func (f *flow) followAll(sites []*site, code status, depth int) (isHandled, isHidden bool) {
	isHidden = len(sites) > 0
	for _, one := range sites {
		if depth >= maxCallDepth { // A function that calls itself tries again.
			return true, false
		}
		handles, hides := f.follow(one, code, depth+1)
		if handles {
			return true, false
		}
		isHidden = isHidden && hides
	}
	return false, isHidden
}

// callersOf returns the commands that call a function, and for `retry train` the "$@" that does so.
func (f *flow) callersOf(function string) (found []*site) {
	for _, one := range f.sites {
		isPassed := f.functions[one.program()] != nil &&
			slices.ContainsFunc(one.call.Args[1:], func(word *syntax.Word) bool { return word.Lit() == function })
		if one.program() == function || isPassed {
			found = append(found, one)
		}
		for _, inner := range f.sites {
			if isPassed && inner.function() == one.program() && inner.program() == "" {
				found = append(found, inner)
			}
		}
	}
	return found
}

// isTolerant reports whether `set +e` is in force at a command, by the order of the lines.
func (f *flow) isTolerant(at *site) (isOff bool) {
	for _, one := range f.sites {
		if one == at {
			break
		}
		if text := one.file.textOf(one.call); one.program() == "set" {
			isOff = strings.HasPrefix(text, "set +e") || isOff && !errexitOption.MatchString(text)
		}
	}
	return isOff
}

// isHandledBy judges the left side of `||`, `&&` or `|`.
func (f *flow) isHandledBy(list *syntax.BinaryCmd, code *status) bool {
	switch list.Op {
	case syntax.OrStmt:
		return !givesUp(list.Y)
	case syntax.AndStmt:
		return strict.IsCondition(list) || code.program == "-c"
	}
	if !pipefailOption.MatchString(f.text) {
		code.isDropped, code.isBehindTee = true, contains(list.Y, calls("tee"))
	}
	return false
}

// isHandledLater reports whether the script looks at the failure of the statement at the end of a path.
func (f *flow) isHandledLater(in *file, nodes []syntax.Node, code status) bool {
	stmt, later := nodes[len(nodes)-1].(*syntax.Stmt), statementsAfter(nodes)
	isWhole := listOf(nodes[len(nodes)-2], stmt) != nil
	if stmt.Background {
		return f.isJobHandled(later, code)
	}
	if !code.isDropped && isWhole && f.hasErrorTrap() {
		return true
	}
	if len(later) == 0 {
		return false
	}
	next := later[0]
	if call, isCall := next.Cmd.(*syntax.CallExpr); isCall && len(call.Args) > 0 && f.functions[call.Args[0].Lit()] != nil {
		// A function gets the code of the command before its call.
		if !code.isReplaced && !code.isBehindTee && f.tests(f.functions[call.Args[0].Lit()], "?") {
			return true
		}
	}
	if f.tests(next, "PIPESTATUS") || !code.isReplaced && !code.isBehindTee && f.tests(next, "?") {
		return true
	}
	// A fallback may go by the program's files: `[ -f model.pt ] || python train.py --safe`.
	switch next.Cmd.(type) {
	case *syntax.IfClause, *syntax.BinaryCmd:
		condition, rest, _ := strings.Cut(strings.NewReplacer("then", "\x00", "||", "\x00", "&&", "\x00").Replace(in.textOf(next)), "\x00")
		return evidenceCondition.MatchString(condition) && strings.Contains(rest, " "+code.program)
	}
	return false
}

// isJobHandled reports whether the script tests the `wait` for a background job, or ends the job itself as a service.
func (f *flow) isJobHandled(later []*syntax.Stmt, code status) bool {
	var pid string
	if len(later) > 0 {
		contains(later[0], func(assignment *syntax.Assign) bool {
			if assignment.Name != nil && contains(assignment, isVariable("!")) {
				pid = assignment.Name.Value
			}
			return pid != ""
		})
	}
	return slices.ContainsFunc(f.sites, func(one *site) bool {
		if one.program() == "kill" {
			isProbe := len(one.call.Args) > 1 && one.call.Args[1].Lit() == "-0"
			return !isProbe && one.function() == "" && contains(one.call, isVariable(pid))
		}
		// A plain `wait` returns 0 whatever its jobs did.
		if one.program() != "wait" || len(one.call.Args) == 1 || code.isBehindTee || code.isWaiting {
			return false
		}
		isHandled, _ := f.follow(one, status{program: code.program, isWaiting: true}, 0)
		return isHandled
	})
}

// hasErrorTrap leaves out the empty trap of package strict.
func (f *flow) hasErrorTrap() bool {
	return slices.ContainsFunc(f.sites, func(one *site) bool {
		words := one.call.Args
		return one.program() == "trap" && len(words) > 2 && words[1].Lit() != ":" &&
			slices.ContainsFunc(words[2:], func(word *syntax.Word) bool { return word.Lit() == "ERR" })
	})
}

func (f *flow) hasWaitForOne() bool {
	return slices.ContainsFunc(f.sites, func(one *site) bool { return one.program() == "wait" && len(one.call.Args) > 1 })
}

// tests reports whether a statement decides anything by a variable, itself or through a copy of it.
func (f *flow) tests(stmt *syntax.Stmt, variable string) bool {
	return slices.ContainsFunc(f.reads[variable], func(nodes []syntax.Node) bool {
		return slices.Contains(nodes, syntax.Node(stmt)) && isFirstIn(stmt, nodes) && !f.isOnlyPrinted(nodes)
	})
}

// isFirstIn reports whether no other command of a statement runs before the end of a path within it.
func isFirstIn(stmt *syntax.Stmt, nodes []syntax.Node) bool {
	for at := slices.Index(nodes, syntax.Node(stmt)); at < len(nodes)-1; at++ {
		if list := listOf(nodes[at], nodes[at+1]); len(list) > 0 && list[0] != nodes[at+1] {
			return false
		}
	}
	_, isFunction := stmt.Cmd.(*syntax.FuncDecl)
	return !isFunction
}

// isOnlyPrinted reports whether the value at the end of a path is printed or passed on as an exit code, and no more.
func (f *flow) isOnlyPrinted(nodes []syntax.Node) bool {
	for _, node := range slices.Backward(nodes) {
		switch node := node.(type) {
		case *syntax.Assign:
			if node.Name == nil {
				return false
			}
			// Arithmetic reads variables without a `$`, so a copy that seems unused may be tested.
			reads := f.reads[node.Name.Value]
			isCounted := regexp.MustCompile(`\(\(.*\b` + regexp.QuoteMeta(node.Name.Value) + `\b`).MatchString(f.text)
			return !isCounted && !slices.ContainsFunc(reads, func(read []syntax.Node) bool { return !isPrinted(read) })
		case *syntax.Stmt:
			return isPrinted(nodes)
		}
	}
	return false
}

func isPrinted(nodes []syntax.Node) bool {
	for _, node := range slices.Backward(nodes) {
		if stmt, isStmt := node.(*syntax.Stmt); isStmt {
			call, isCall := stmt.Cmd.(*syntax.CallExpr)
			return isCall && (calls("echo", "printf", "exit", "return")(call) || strict.IsOwnCall(call))
		}
	}
	return false
}

func isVariable(name string) func(*syntax.ParamExp) bool {
	return func(variable *syntax.ParamExp) bool { return variable.Param != nil && variable.Param.Value == name }
}

// givesUp reports whether a handler only passes the failure on, as `|| exit 1` does.
func givesUp(handler *syntax.Stmt) bool {
	if block, isBlock := handler.Cmd.(*syntax.Block); isBlock && len(block.Stmts) > 0 {
		return givesUp(block.Stmts[len(block.Stmts)-1])
	}
	call, isCall := handler.Cmd.(*syntax.CallExpr)
	return isCall && calls("exit", "return")(call) && (len(call.Args) == 1 || call.Args[1].Lit() != "0")
}

// isExit reports whether a statement ends the shell or the function with the code of the one before.
func isExit(stmt *syntax.Stmt) bool {
	call, isCall := stmt.Cmd.(*syntax.CallExpr)
	return isCall && calls("exit", "return")(call) && (len(call.Args) == 1 || contains(call, isVariable("?")))
}

// isRetryLoop tells `until [ -f done ]` from a loop over seeds or over the lines of a file.
func isRetryLoop(in *file, loop *syntax.WhileClause) bool {
	isCounting := slices.ContainsFunc(loop.Cond, func(stmt *syntax.Stmt) bool { return countingCondition.MatchString(in.textOf(stmt)) })
	isSearching := slices.ContainsFunc(loop.Cond, func(stmt *syntax.Stmt) bool { return evidenceCondition.MatchString(in.textOf(stmt)) })
	return !isCounting || isSearching || leavesEarly(loop.Do)
}

// leavesEarly reports whether a loop may end before its last round for another reason than a failure.
func leavesEarly(body []*syntax.Stmt) bool {
	return slices.ContainsFunc(body, func(stmt *syntax.Stmt) bool {
		return contains(stmt, func(call *syntax.CallExpr) bool {
			return calls("break")(call) || calls("exit", "return")(call) && len(call.Args) > 1 && call.Args[1].Lit() == "0"
		})
	})
}

// statementsAfter returns the statements that follow the last node of a path in its list.
func statementsAfter(nodes []syntax.Node) []*syntax.Stmt {
	stmt := nodes[len(nodes)-1]
	list := listOf(nodes[len(nodes)-2], stmt)
	return list[slices.IndexFunc(list, func(other *syntax.Stmt) bool { return other == stmt })+1:]
}

// listOf returns the list of parent's statements that has child, or nil.
func listOf(parent, child syntax.Node) []*syntax.Stmt {
	var lists [][]*syntax.Stmt
	switch parent := parent.(type) {
	case *syntax.File:
		lists = append(lists, parent.Stmts)
	case *syntax.Block:
		lists = append(lists, parent.Stmts)
	case *syntax.Subshell:
		lists = append(lists, parent.Stmts)
	case *syntax.CmdSubst:
		lists = append(lists, parent.Stmts)
	case *syntax.CaseItem:
		lists = append(lists, parent.Stmts)
	case *syntax.IfClause:
		lists = append(lists, parent.Cond, parent.Then)
	case *syntax.WhileClause:
		lists = append(lists, parent.Cond, parent.Do)
	case *syntax.ForClause:
		lists = append(lists, parent.Do)
	}
	for _, list := range lists {
		if isAmong(list, child) {
			return list
		}
	}
	return nil
}

func isAmong(list []*syntax.Stmt, node syntax.Node) bool {
	return slices.ContainsFunc(list, func(stmt *syntax.Stmt) bool { return stmt == node })
}
