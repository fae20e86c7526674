// Package hang observes whether a task's programs make progress, and where its Python processes are.
//
// Neither a silent log nor equal stacks show a hang, because a loop that waits for its GPU is at the same line in
// every sample. Nor does load show progress, because a deadlocked NCCL keeps a core and its GPU busy. So judge.go
// compares what the interpreters have done between two samples, and clock.go measures for how long that was nothing.
package hang

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dekuper.io/agent/internal/pystack"
)

// tick is the unit of CPU time in /proc.
const tick = 10 * time.Millisecond

// selectOnAMD64 is a system call that arm64 lacks.
const selectOnAMD64 = 23

// process is one process at one moment. Its counters include those of its children that have exited.
type process struct {
	pid, parentPID int
	// identity differs after an exec, and for another process with the same id.
	identity string
	// age counts the samples that the process has been in.
	age           int
	state         byte
	cpu           time.Duration
	faults, bytes int64
	// ownCPU leaves the children out.
	ownCPU      time.Duration
	interpreter *pystack.Interpreter
	// threads has the main thread first. It is empty unless the process is a Python that could be read.
	threads     []thread
	nativeState uint64
}

// thread is a Python thread at one moment.
type thread struct {
	pystack.Thread
	state           byte
	cpu             time.Duration
	switches, bytes int64
	// call is the number of the system call that the thread is blocked in, or -1.
	call int64
	// sleepsFor is set if that call is a plain sleep.
	sleepsFor time.Duration
	// dozing has a bit for each of the last samples, the lowest for this one, in which the thread was dozing.
	dozing uint8
}

// sample is a task's processes at one moment, with parents before their children.
type sample struct {
	at        time.Time
	processes []*process
	// networkBytes counts the traffic of the pod, if that has a network of its own.
	networkBytes int64
}

// find returns the same process in this sample, or an empty one.
func (s sample) find(wanted *process) *process {
	for _, p := range s.processes {
		if p.pid == wanted.pid && p.identity == wanted.identity {
			return p
		}
	}
	return &process{}
}

// find returns the thread with this id, or an empty one.
func (p *process) find(id int) thread {
	for _, t := range p.threads {
		if t.ID == id {
			return t
		}
	}
	return thread{}
}

// takeSample reads the processes. It reuses the interpreters that were found for the sample before.
func takeSample(pids []int, before sample) sample {
	now := sample{at: time.Now()}
	for _, pid := range pids {
		folder := "/proc/" + strconv.Itoa(pid)
		stat := readStat(folder)
		if len(stat) < 26 || stat[0] == "Z" {
			continue
		}
		p := &process{
			pid: pid, parentPID: int(sum(stat[1:2])), identity: stat[19] + " " + stat[25], state: stat[0][0],
			cpu: time.Duration(sum(stat[11:15])) * tick, faults: sum(stat[7:11]), bytes: sumOf(folder+"/io", "rchar:", "wchar:"),
		}
		p.ownCPU = time.Duration(sum(stat[11:13])) * tick
		old := before.find(p)
		// A new process may not have loaded its libraries yet.
		if p.interpreter, p.age = old.interpreter, old.age+1; p.interpreter == nil && p.age <= 2 {
			p.interpreter, _ = pystack.Find(pid)
		}
		p.readThreads(folder, old)
		now.processes = append(now.processes, p)
	}
	return now
}

func (p *process) readThreads(folder string, old *process) {
	if p.interpreter == nil {
		return
	}
	threads, err := p.interpreter.Threads()
	if err != nil {
		threads, _ = p.interpreter.Threads() // The read may have been torn.
	}
	for _, found := range threads {
		task := filepath.Join(folder, "task", strconv.Itoa(found.ID))
		next := thread{Thread: found, state: '?', call: -1}
		if stat := readStat(task); len(stat) > 13 {
			next.state, next.cpu = stat[0][0], time.Duration(sum(stat[11:13]))*tick
			next.switches = sumOf(task+"/status", "voluntary_ctxt_switches:", "nonvoluntary_ctxt_switches:")
			next.bytes = sumOf(task+"/io", "rchar:", "wchar:")
			next.readCall(task, p.interpreter)
		}
		if next.dozing = old.find(found.ID).dozing << 1; next.isDozing() {
			next.dozing |= 1
		}
		p.threads = append(p.threads, next)
	}
	p.nativeState = p.interpreter.NativeState()
}

func (t *thread) readCall(task string, interpreter *pystack.Interpreter) {
	text, _ := os.ReadFile(task + "/syscall")
	fields := strings.Fields(string(text))
	if len(fields) < 7 {
		return
	}
	t.call, _ = strconv.ParseInt(fields[0], 10, 64)
	argument := func(position int) uint64 {
		value, _ := strconv.ParseUint(fields[1+position], 0, 64)
		return value
	}
	// A second more stands for the fraction.
	secondsAt := func(position int) time.Duration {
		return time.Duration(min(interpreter.ReadWord(argument(position)), 1<<32)+1) * time.Second
	}
	switch {
	case t.call == unix.SYS_NANOSLEEP:
		t.sleepsFor = secondsAt(0)
	case (t.call == unix.SYS_PSELECT6 || t.call == selectOnAMD64 && runtime.GOARCH == "amd64") && argument(0) == 0:
		t.sleepsFor = secondsAt(4) // This is time.sleep before Python 3.11.
	case t.call == unix.SYS_CLOCK_NANOSLEEP:
		var now unix.Timespec
		if argument(1)&unix.TIMER_ABSTIME != 0 {
			_ = unix.ClockGettime(int32(argument(0)), &now)
		}
		t.sleepsFor = max(time.Second, secondsAt(2)-time.Duration(now.Nano()))
	}
}

// countNetworkBytes adds up what the interfaces have received and sent.
func countNetworkBytes() (total int64) {
	text, _ := os.ReadFile("/proc/self/net/dev")
	for line := range strings.Lines(string(text)) {
		_, counters, _ := strings.Cut(line, ":")
		if fields := strings.Fields(counters); len(fields) > 8 {
			total += sum([]string{fields[0], fields[8]})
		}
	}
	return total
}

// readStat returns the fields of a stat file that follow the program's name.
func readStat(folder string) []string {
	text, _ := os.ReadFile(folder + "/stat")
	_, fields, _ := strings.CutLast(string(text), ")")
	return strings.Fields(fields)
}

func sum(numbers []string) (total int64) {
	for _, text := range numbers {
		value, _ := strconv.ParseInt(text, 10, 64)
		total += value
	}
	return total
}

// sumOf adds up the numbers that follow these names in a file.
func sumOf(path string, names ...string) (total int64) {
	text, _ := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		for _, name := range names {
			if value, found := strings.CutPrefix(line, name); found {
				total += sum(strings.Fields(value))
			}
		}
	}
	return total
}
