package incidents

import (
	"bytes"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"mvdan.cc/sh/v3/syntax"
)

// maxScriptBytes bounds what is read of a script.
const maxScriptBytes = 1 << 20

// machinePrograms select an environment or describe the machine. A pod has the project's packages without them.
var machinePrograms = strings.Fields("conda mamba micromamba module nvidia-smi")

// MarkUnhandled sets IsUnhandled for the lines that could not run and that their author has counted on. A message in
// the log proves nothing, because scripts probe for programs and libraries start shells of their own. So the line must
// be a plain step of a script in the working folder, and the command must not allow that script to fail.
func (l List) MarkUnhandled(workingFolder, command string) {
	root, err := os.OpenRoot(workingFolder)
	// A Slurm script is full of lines that only its own cluster can run, and Slurm goes by its exit code too.
	if err != nil || strings.Contains(command, "dekuper-sbatch") {
		return
	}
	defer root.Close()
	for at, incident := range l {
		mayFail := func(line string) bool {
			before, after, isThere := strings.Cut(line, path.Base(incident.Script))
			return isThere && (strings.Contains(after, "||") || strings.Contains(before, "if "))
		}
		isOptional := slices.Contains(machinePrograms, incident.Program)
		if incident.Line == 0 || isOptional || strings.Contains(command, "set +e") || slices.ContainsFunc(strings.Split(command, "\n"), mayFail) {
			continue
		}
		name := strings.TrimPrefix(strings.TrimPrefix(incident.Script, workingFolder+"/"), "/workspace/")
		if file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil {
			script, _ := io.ReadAll(io.LimitReader(file, maxScriptBytes))
			file.Close()
			l[at].IsUnhandled = isPlainStep(script, incident)
		}
	}
}

// isPlainStep reports whether the incident's line has the command that failed, and nothing looks at its exit code.
// It does not enter functions and substitutions, whose callers may do so.
func isPlainStep(script []byte, incident Incident) (isPlain bool) {
	file, err := syntax.NewParser().Parse(bytes.NewReader(script), "")
	if err != nil || bytes.Contains(script, []byte("set +e")) {
		return false
	}
	name, line := strings.TrimSuffix(incident.Program+incident.Path, "…"), uint(incident.Line)
	lines := strings.Split(string(script), "\n")
	var tested []*syntax.Stmt
	syntax.Walk(file, func(node syntax.Node) bool {
		switch node := node.(type) {
		case *syntax.FuncDecl, *syntax.Word:
			return false
		case *syntax.IfClause:
			tested = append(tested, node.Cond...)
		case *syntax.WhileClause:
			tested = append(tested, node.Cond...)
		case *syntax.BinaryCmd:
			// `cd runs && train` skips the work, whereas `nvidia-smi && GPU=1` asks a question.
			if node.Op == syntax.OrStmt || node.Op == syntax.AndStmt && incident.Reason != NoPath {
				tested = append(tested, node.X)
			}
		case *syntax.Stmt:
			if node.Negated || slices.Contains(tested, node) {
				return false
			}
			if call, isCall := node.Cmd.(*syntax.CallExpr); isCall && node.Pos().Line() <= line && line <= node.End().Line() {
				end := int(node.End().Line())
				isChecked := strings.Contains(strings.Join(lines[end-1:min(end+1, len(lines))], "\n"), "$?")
				isPlain = isPlain || !isChecked && namesItself(node, call, name)
			}
		}
		return true
	})
	return isPlain
}

// namesItself reports whether name is a command's program, the folder of its `cd`, or a file that it redirects.
func namesItself(stmt *syntax.Stmt, call *syntax.CallExpr, name string) bool {
	var words []*syntax.Word
	if len(call.Args) > 0 {
		words = call.Args[:1]
		if program := call.Args[0].Lit(); program == "cd" || program == "exec" {
			words = call.Args
		}
	}
	isName := func(word *syntax.Word) bool { return word.Lit() == name }
	return slices.ContainsFunc(words, isName) ||
		slices.ContainsFunc(stmt.Redirs, func(redirect *syntax.Redirect) bool { return isName(redirect.Word) })
}
