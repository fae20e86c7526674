package exits

import (
	"cmp"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"dekuper.io/agent/internal/incidents"
	"dekuper.io/agent/internal/shellflow"
)

const (
	// exitSignals is the first exit code with which a program says that a signal has ended it.
	exitSignals = 128
	// exitNotStarted is the first of the shell's two codes for a program that it could not start.
	exitNotStarted = 126

	maxSourcedBytes = 256 << 10
)

var (
	// chores install, sign in or display. Scripts run them out of habit, and a pod has its packages without them and
	// often no network for them. If the training needed one, it fails itself.
	chores = regexp.MustCompile(`^(pip[\d.x]*|ensurepip|venv|virtualenv|poetry|conda(-env)?|mamba|wandb|hf|huggingface-cli|` +
		`tensorboard(\.main)?|gpustat|nvitop|nvidia-smi|torch\.utils\.collect_env|ds_report)$`)
	// question matches a statement of a `python -c` that only asks what is installed.
	question = regexp.MustCompile(`^\s*((import|from|assert) .*|print\(.*)?$`)
	// interruptions are raised by a signal from outside, or by a reader such as `head` that has had enough.
	interruptions = []string{"SignalException", "BrokenPipeError"}
	// shellVariables differ between two runs of the same command.
	shellVariables = regexp.MustCompile(`(^|\x00)(_|OLDPWD|SHLVL)=[^\x00]*`)
)

// Crashes returns the failures that nothing has expected. Call it after the command has succeeded.
func (w *Watch) Crashes() (found []incidents.Incident) {
	failed := w.failures()
	for _, p := range failed {
		if !p.isCrash() {
			continue
		}
		if fate := p.fate(); fate.IsIgnored {
			cause := p.causeAmong(failed)
			found = append(found, incidents.Incident{
				Kind: incidents.Crash, Command: p.lineage[0].Name, Script: fate.Script, Line: fate.Line,
				ExitCode: p.end.ExitCode, Error: cause.Error, Place: cause.Place,
			})
		}
	}
	return found
}

// isCrash tells a failure of the task's work from a chore, a question and an interruption.
func (p *program) isCrash() bool {
	self := p.lineage[0]
	program := shellflow.ProgramOf(self.Words)
	if self.Kind == Agent {
		// A Slurm script is full of programs that only its own cluster has.
		return p.end.ExitCode != exitNotStarted && p.end.ExitCode != exitNotStarted+1 && !isSignalCode(p.end.ExitCode) &&
			!slices.ContainsFunc(self.Words, chores.MatchString)
	}
	if at := slices.Index(self.Words, "-c") + 1; program == "-c" && p.end.Place == "" && at < len(self.Words) {
		statements := strings.FieldsFunc(self.Words[at], func(r rune) bool { return r == ';' || r == '\n' })
		if !slices.ContainsFunc(statements, func(one string) bool { return !question.MatchString(one) }) {
			return false
		}
	}
	return !isSignalCode(p.end.ExitCode) && !chores.MatchString(program) && !slices.Contains(interruptions, p.end.Error)
}

// isSignalCode reports whether an exit code stands for SIGHUP, SIGINT, SIGUSR1, SIGUSR2, SIGPIPE or SIGTERM.
func isSignalCode(exitCode int) bool {
	return slices.Contains([]int{1, 2, 10, 12, 13, 15}, exitCode-exitSignals)
}

// fate follows a failure up through the shells and wrappers above its process. Any other ancestor has seen the exit
// code, and may restart the program as torchrun does. If it gives up, it fails too, and that is judged in its turn.
func (p *program) fate() (innermost shellflow.Fate) {
	// commands has the words of the processes between the next shell and the one whose failure it sees.
	commands, isHidden := [][]string{p.lineage[0].Words}, false
	for at, parent := range p.lineage[1:] {
		switch {
		case parent.Kind == Shell && at+2 < len(p.lineage) && slices.Equal(parent.Words, p.lineage[at+2].Words):
			// A subshell runs its parent's script.
		case parent.Kind == Shell:
			fate := parent.script().FateOf(commands)
			if !fate.IsIgnored {
				return shellflow.Fate{}
			}
			innermost, isHidden = cmp.Or(innermost, fate), isHidden || fate.IsHidden
			commands = [][]string{parent.Words}
		case parent.Kind == Agent:
			// The script on the first worker decides about the exit code of srun's task, as srun reports it.
			innermost.IsIgnored = innermost.IsIgnored && (isHidden || !p.isSlurmTask())
			return innermost
		case parent.Kind == Other && parent.names(commands[len(commands)-1]):
			commands = slices.Insert(commands, 0, parent.Words)
		default:
			return shellflow.Fate{}
		}
	}
	// A script's last background job may have lost its shell before it could connect.
	innermost.IsIgnored = innermost.IsIgnored || len(p.lineage) == 1 && p.runsOwnCode()
	return innermost
}

// names reports whether a process was told to run a command, as `timeout`, `xargs`, `uv run` and `mpirun` are.
func (p Process) names(command []string) bool {
	program := shellflow.ProgramOf(command)
	return slices.ContainsFunc(strings.Fields(strings.Join(p.Words, " ")), func(word string) bool { return path.Base(word) == program })
}

func (p Process) script() shellflow.Script {
	return shellflow.Script{Name: p.Script, Text: p.ScriptText, Options: p.Words[1:], Source: func(name string) string {
		if !path.IsAbs(name) {
			name = path.Join(p.Folder, name)
		}
		if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() > maxSourcedBytes {
			return ""
		}
		text, _ := os.ReadFile(name)
		return string(text)
	}}
}

func (p *program) runsOwnCode() bool {
	isOwnScript := func(word string) bool { return strings.HasSuffix(word, ".py") && !strings.Contains(word, "-packages/") }
	return p.end.Place != "" || slices.ContainsFunc(p.lineage[0].Words, isOwnScript)
}

func (p *program) isSlurmTask() bool {
	return strings.Contains("\x00"+p.lineage[0].Environment, "\x00SLURM_STEP_ID=")
}

// causeAmong returns the end that explains a failure. A launcher's own exception only says that a rank has failed.
func (p *program) causeAmong(failed []*program) End {
	self := p.lineage[0]
	for _, other := range failed {
		isBelow := slices.ContainsFunc(other.lineage[1:], func(above Process) bool { return above.PID == self.PID }) ||
			self.Kind == Agent && other.isSlurmTask()
		if p.end.Place == "" && isBelow && other.startedAt.After(p.startedAt) && other.end.At.Before(p.end.At) {
			return *other.end
		}
	}
	return *p.end
}

// isRetryOf reports whether a program has repeated a failed one. A variable is enough to make it another trial.
func (p *program) isRetryOf(failed *program) bool {
	now, before := p.lineage[0], failed.lineage[0]
	return p.startedAt.After(failed.end.At) && slices.Equal(now.Words, before.Words) && now.Folder == before.Folder &&
		// Two here-documents have the same words.
		!slices.Contains([]string{"-", path.Base(now.Words[0])}, shellflow.ProgramOf(now.Words)) &&
		shellVariables.ReplaceAllString(now.Environment, "") == shellVariables.ReplaceAllString(before.Environment, "")
}
