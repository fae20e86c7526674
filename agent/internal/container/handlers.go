package container

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"dekuper.io/agent/internal/paths"
)

// maxScriptBytes limits how much of a shell's script is searched for traps.
const maxScriptBytes = 256 << 10

// shellPattern matches the executables of shells. Their handlers do not tell them from other programs: a shell
// catches SIGINT only in order to decide whether it should run its next command.
var shellPattern = regexp.MustCompile(`^((r?ba|da|a|m?k|z|t?c|fi)?sh|busybox)$`)

// bash has its script open as descriptor 255, and dash and BusyBox as the first free one from 10 on.
var scriptDescriptors = []string{"255", "10", "11", "12", "13"}

// trapPattern captures the signals that follow the action of a `trap` command.
var trapPattern = regexp.MustCompile(
	`(?m)^(?:[^#\n]*[\s;&({])?trap[ \t]+(?:--[ \t]+)?(?:'[^']+'|"(?:\\.|[^"\\])+"|\w\S*)((?:[ \t]+\w+)+)`,
)

// observed is a process with what /proc tells about its reaction to signals.
type observed struct {
	process
	parent              *observed // nil if the parent is not among the observed processes.
	executable, cmdline string
	// These masks have bit N-1 set for signal N.
	caught, ignored, blocked uint64
	// streams identifies stdin, stdout and stderr, as in "pipe:[1234]".
	streams [3]string
}

// observe inspects processes, and returns them with parents before their children.
func observe(all []process) []*observed {
	byPID := map[int]*observed{}
	var found []*observed
	for _, proc := range all {
		if proc.isZombie {
			continue
		}
		p := &observed{process: proc}
		p.executable, _ = os.Readlink(p.path("exe"))
		p.cmdline = readHead(p.path("cmdline"))
		status := readHead(p.path("status"))
		p.caught, p.ignored, p.blocked = maskIn(status, "SigCgt"), maskIn(status, "SigIgn"), maskIn(status, "SigBlk")
		for descriptor := range p.streams {
			p.streams[descriptor], _ = os.Readlink(p.path("fd/" + strconv.Itoa(descriptor)))
		}
		byPID[p.pid], found = p, append(found, p)
	}
	for _, p := range found {
		p.parent = byPID[p.parentPID]
	}
	slices.SortStableFunc(found, func(a, b *observed) int { return len(a.ancestors()) - len(b.ancestors()) })
	return found
}

func maskIn(status, field string) uint64 {
	_, rest, _ := strings.Cut(status, "\n"+field+":")
	digits, _, _ := strings.Cut(rest, "\n")
	mask, _ := strconv.ParseUint(strings.TrimSpace(digits), 16, 64)
	return mask
}

func hasSignal(mask uint64, signal syscall.Signal) bool { return mask&(1<<(signal-1)) != 0 }

// readHead returns the start of a regular file, or "".
func readHead(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()
	text, _ := io.ReadAll(io.LimitReader(file, maxScriptBytes))
	return string(text)
}

func (p *observed) path(name string) string { return "/proc/" + strconv.Itoa(p.pid) + "/" + name }

// ancestors returns the parent first.
func (p *observed) ancestors() (all []*observed) {
	for parent := p.parent; parent != nil && !slices.Contains(all, parent); parent = parent.parent {
		all = append(all, parent)
	}
	return all
}

func (p *observed) isBelow(other *observed) bool { return slices.Contains(p.ancestors(), other) }

func (p *observed) catches(signal syscall.Signal) bool { return hasSignal(p.caught, signal) }

// defersTerm reports whether the process shields its work from SIGTERM, or waits for that signal with sigwait. A
// process that blocks SIGINT too is only in the middle of a fork.
func (p *observed) defersTerm() bool {
	return hasSignal(p.ignored, syscall.SIGTERM) || hasSignal(p.blocked, syscall.SIGTERM) && !hasSignal(p.blocked, syscall.SIGINT)
}

func (p *observed) isShell() bool { return shellPattern.MatchString(filepath.Base(p.executable)) }

// isAgent is true for the agent's own commands, such as srun.
func (p *observed) isAgent() bool { return strings.HasSuffix(p.executable, paths.Root("/").Agent()) }

func (p *observed) isPython() bool { return strings.HasPrefix(filepath.Base(p.executable), "python") }

func (p *observed) isTorchrun() bool { return launcherPattern.MatchString(p.cmdline) }

// wants reports whether the user's code handles a signal. A shell catches signals for its own ends too, so its
// script must also have a trap for this one.
func (p *observed) wants(signal syscall.Signal) bool {
	if !p.catches(signal) || p.isAgent() {
		return false
	}
	if !p.isShell() {
		return true
	}
	script := strings.ReplaceAll(p.cmdline, "\x00", "\n")
	for _, descriptor := range scriptDescriptors {
		script += "\n" + readHead(p.path("fd/"+descriptor))
	}
	return hasTrap(script, signal)
}

func hasTrap(script string, signal syscall.Signal) bool {
	for _, match := range trapPattern.FindAllStringSubmatch(script, -1) {
		for name := range strings.FieldsSeq(strings.ToUpper(match[1])) {
			if name == strconv.Itoa(int(signal)) || unix.SignalNum("SIG"+strings.TrimPrefix(name, "SIG")) == signal {
				return true
			}
		}
	}
	return false
}

// readsFrom reports whether the process follows writer in a pipeline.
func (p *observed) readsFrom(writer *observed) bool {
	return strings.HasPrefix(p.streams[0], "pipe:") && slices.Contains(writer.streams[1:], p.streams[0])
}

// isSlurmTask reports whether srun has started the process or one of its ancestors.
func (p *observed) isSlurmTask() bool {
	return strings.Contains("\x00"+readHead(p.path("environ")), "\x00SLURM_STEP_ID=")
}

func filter(all []*observed, keep func(*observed) bool) []*observed {
	return slices.DeleteFunc(slices.Clone(all), func(p *observed) bool { return !keep(p) })
}

func anyIsRunning(all []*observed) bool {
	return slices.ContainsFunc(all, func(p *observed) bool { return isRunning(p.pid) })
}
