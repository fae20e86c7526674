package hang

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"dekuper.io/agent/internal/pystack"
)

// This file finds the processes that train, as opposed to their launchers and helpers, and says where they are.

const (
	maxRanks, maxStacks = 64, 128
	maxFramesShown      = 48
	maxPlaceLength      = 200
)

// helperPattern matches the main loops of the processes that work for a rank.
var helperPattern = regexp.MustCompile(
	`/torch/utils/data/_utils/worker\.py$|/multiprocessing/(pool|resource_tracker|managers|forkserver)\.py$|/concurrent/futures/process\.py$|/compile_worker/`,
)

// rankVariables are set by mpirun, torchrun, srun and the daemon.
var rankVariables = []string{"OMPI_COMM_WORLD_RANK", "PMI_RANK", "RANK", "SLURM_PROCID", "NODE_RANK"}

// Rank is where a process that trains is.
type Rank struct {
	Rank int `json:"rank"`
	// Place is the innermost line of the task's own code, and what it calls: "train.py:88, in all_reduce".
	Place     string `json:"place"`
	IsStopped bool   `json:"isStopped,omitempty"`
}

// Stack is the stack of one thread.
type Stack struct {
	PID int `json:"pid"`
	// Thread is set for other threads than the main one.
	Thread int `json:"thread,omitempty"`
	// Rank is set for the main thread of a process that trains.
	*Rank
	// Frames has the innermost call last.
	Frames []Frame `json:"frames"`
}

// Frame is a line that a thread is executing.
type Frame struct {
	File     string `json:"file"`
	Line     int    `json:"line"`
	Function string `json:"function"`
}

// isHelper looks only at the outer frames, because a rank may call into the same files.
func (p *process) isHelper() bool {
	for _, frame := range p.threads[0].calls() {
		if helperPattern.MatchString(frame.File) {
			return true
		}
		if isOwn(frame) && frame.File != "<string>" {
			break
		}
	}
	return false
}

func (p *process) hasOwnCode() bool { return slices.ContainsFunc(p.threads[0].calls(), isOwn) }

// pythonsBelow returns the Python processes among p's descendants.
func (s sample) pythonsBelow(p *process) (found []*process) {
	isBelow := map[int]bool{p.pid: true}
	for _, other := range s.processes {
		if isBelow[other.parentPID] {
			if isBelow[other.pid] = true; len(other.threads) > 0 {
				found = append(found, other)
			}
		}
	}
	return found
}

// ranks returns the processes that train, oldest first. Programs that run none of the task's own code, such as
// TensorBoard, count only if there are no others.
func (s sample) ranks() (ranks []*process) {
	isAnyOwn := slices.ContainsFunc(s.processes, func(p *process) bool { return len(p.threads) > 0 && !p.isHelper() && p.hasOwnCode() })
	mayTrain := func(p *process) bool { return len(p.threads) > 0 && !p.isHelper() && (p.hasOwnCode() || !isAnyOwn) }
	for _, p := range s.processes {
		if !mayTrain(p) {
			continue
		}
		// Lightning's first rank starts the others, but then it does not wait for them in the standard library.
		main := p.threads[0]
		isLoading := slices.ContainsFunc(main.calls(), func(frame pystack.Frame) bool { return strings.Contains(frame.File, "/torch/utils/data/") })
		isLauncher := main.isPolling() && !isLoading && slices.ContainsFunc(s.pythonsBelow(p), mayTrain)
		if !isLauncher {
			ranks = append(ranks, p)
		}
	}
	slices.SortFunc(ranks, func(a, b *process) int { return a.pid - b.pid })
	return ranks[:min(len(ranks), maxRanks)]
}

func (s sample) describe(ranks []*process) []Rank {
	return describeRanks(ranks, func(p *process) string { return placeOf(s.callsOf(p)) })
}

// describeRanks numbers the ranks. Those that mp.spawn or Lightning has started all have their worker's number in their
// environment, and were started in the order of their ranks.
func describeRanks(ranks []*process, placeOf func(*process) string) (described []Rank) {
	numbers := make([]int, len(ranks))
	for i, p := range ranks {
		numbers[i] = rankOf(p.pid)
	}
	areDistinct := len(slices.Compact(slices.Sorted(slices.Values(numbers)))) == len(ranks)
	for i, p := range ranks {
		if !areDistinct {
			numbers[i] = numbers[i]*len(ranks) + i
		}
		described = append(described, Rank{numbers[i], placeOf(p), p.state == 'T'})
	}
	return described
}

func rankOf(pid int) int {
	text, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ")
	for _, name := range rankVariables {
		if _, rest, found := strings.Cut("\x00"+string(text), "\x00"+name+"="); found {
			digits, _, _ := strings.Cut(rest, "\x00")
			rank, _ := strconv.ParseUint(digits, 10, 20)
			return int(rank)
		}
	}
	return 0
}

// callsOf returns a rank's frames. If it waits for a helper that is in the task's own code, such as a data loader's
// worker, they continue with those of the helper.
func (s sample) callsOf(p *process) []pystack.Frame {
	main := p.threads[0]
	for _, helper := range s.pythonsBelow(p) {
		if main.isPolling() && helper.parentPID == p.pid && helper.isHelper() && helper.hasOwnCode() {
			return slices.Concat(main.calls(), helper.threads[0].calls())
		}
	}
	return main.calls()
}

func placeOf(frames []pystack.Frame) string {
	if len(frames) == 0 {
		return "the interpreter's exit"
	}
	at, function := len(frames)-1, ""
	for i, frame := range slices.Backward(frames) {
		if isOwn(frame) {
			at = i
			break
		}
		if function == "" && isLibrary(frame) && !strings.HasPrefix(frame.Function, "_") {
			function = frame.Function
		}
	}
	place := []rune(fmt.Sprintf("%s:%d, in %s", filepath.Base(frames[at].File), frames[at].Line, cmp.Or(function, frames[at].Function)))
	return string(place[:min(len(place), maxPlaceLength)])
}

// stacks returns the stacks of the ranks, and then those of all other Python threads.
func (s sample) stacks() []Stack {
	stacks, ranks := []Stack{}, s.ranks()
	for i, rank := range s.describe(ranks) {
		stacks = append(stacks, Stack{PID: ranks[i].pid, Rank: &rank, Frames: shown(s.callsOf(ranks[i]))})
	}
	for _, p := range s.processes {
		for i, t := range p.threads {
			if i > 0 {
				stacks = append(stacks, Stack{PID: p.pid, Thread: max(t.ID, 1), Frames: shown(t.Frames)})
			} else if !slices.Contains(ranks, p) {
				stacks = append(stacks, Stack{PID: p.pid, Frames: shown(t.calls())})
			}
		}
	}
	return stacks[:min(len(stacks), maxStacks)]
}

// shown returns the innermost frames, with the paths of libraries as they are imported.
func shown(frames []pystack.Frame) []Frame {
	short := []Frame{}
	for _, frame := range frames[max(0, len(frames)-maxFramesShown):] {
		file := frame.File
		if _, inPackage, found := strings.Cut(file, "-packages/"); found {
			file = inPackage
		} else if at := standardPattern.FindStringIndex(file); at != nil && file[0] != '<' {
			file = file[at[1]:]
		}
		short = append(short, Frame{file, max(frame.Line, 0), frame.Function})
	}
	return short
}
