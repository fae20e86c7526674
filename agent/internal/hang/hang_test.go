package hang

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	testInterval = 250 * time.Millisecond
	patience     = 2 * time.Minute
)

// The prelude is one line, so that a script's own lines count from 2. PyDLL keeps the GIL during a call.
const prelude = "import ctypes, os, sys, threading, time; libc, held = ctypes.CDLL(None), ctypes.PyDLL(None); " +
	"lock = ctypes.create_string_buffer(64); print(flush=True)\n"

// library stands for an installed package.
const library = `import queue, time
def fetch():
    empty = queue.Queue()
    while True:
        try: return empty.get(timeout=0.1)
        except queue.Empty: pass
def await_batch():
    while True: time.sleep(0.1)
`

const logger = "def log():\n    for beat in range(10**6): print(beat, file=sys.stderr); time.sleep(0.05)\n" +
	"threading.Thread(target=log).start()\n"

// pythons returns python3, and the interpreters that DEKUPER_TEST_PYTHONS lists.
func pythons(t *testing.T) []string {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs Python 3")
	}
	return append([]string{"python3"}, filepath.SplitList(os.Getenv("DEKUPER_TEST_PYTHONS"))...)
}

// start runs a script as train.py, and returns its pid once it has begun.
func start(t *testing.T, python, script string) int {
	folder := t.TempDir()
	packages := filepath.Join(folder, "site-packages")
	_ = os.Mkdir(packages, 0o755)
	_ = os.WriteFile(filepath.Join(packages, "loader.py"), []byte(library), 0o644)
	_ = os.WriteFile(filepath.Join(folder, "train.py"), []byte(prelude+script), 0o644)
	command := exec.Command(python, "train.py")
	command.Dir, command.Env = folder, append(os.Environ(), "PYTHONPATH="+packages)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	_, _ = command.StdinPipe()
	out, _ := command.StdoutPipe()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-command.Process.Pid, syscall.SIGKILL)
		_ = command.Wait()
	})
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	return command.Process.Pid
}

func treeOf(pid int) []int {
	pids := []int{pid}
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
	for text := range strings.FieldsSeq(string(children)) {
		child, _ := strconv.Atoi(text)
		pids = append(pids, treeOf(child)...)
	}
	return pids
}

func summaryOf(look Look) string {
	summary := []string{"unknown", "waiting", "sleeping", "opaque", "unclear", "working"}[look.Verdict]
	if look.Verdict != Waiting {
		return summary
	}
	if look.IsComputing {
		summary = "computing"
	} else if look.Active > 0 {
		summary = "spinning"
	}
	if look.IsServer {
		summary += "; may serve"
	}
	for _, rank := range look.Ranks {
		summary += fmt.Sprintf("; %d at %s%s", rank.Rank, rank.Place, map[bool]string{true: " stopped"}[rank.IsStopped])
	}
	return summary
}

// awaitLooks returns once several looks in a row are as wanted.
func awaitLooks(t *testing.T, pid int, exiting []int, summary string) {
	var watch Watch
	var seen []string
	wanted := slices.Repeat([]string{summary}, 4)
	for deadline := time.Now().Add(patience); !slices.Equal(seen[max(0, len(seen)-len(wanted)):], wanted); time.Sleep(testInterval) {
		if time.Now().After(deadline) {
			t.Fatalf("the looks were %q", slices.Compact(seen))
		}
		seen = append(seen, summaryOf(watch.Look(treeOf(pid), exiting, 0, false)))
	}
}

func TestEachKindOfWaitGetsItsVerdict(t *testing.T) {
	const deadlock = "held.pthread_mutex_lock(lock); held.pthread_mutex_lock(lock)\n"
	for name, test := range map[string]struct{ script, wanted string }{
		"a native deadlock with the GIL held": {"def schritt_ü():\n\n    " + deadlock + "schritt_ü()", "waiting; 0 at train.py:4, in schritt_ü"},
		"a stopped process":                   {"os.kill(os.getpid(), 19)", "waiting; 0 at train.py:2, in <module> stopped"},
		"a library that polls, and a logger":  {logger + "import loader\nfor _ in range(9): loader.fetch()", "waiting; 0 at train.py:6, in fetch"},
		"a long sleep":                        {"time.sleep(3600)", "sleeping"},
		"a sleep without end":                 {"time.sleep(10**7)", "waiting; 0 at train.py:2, in <module>"},
		"a library that polls a service":      {"import loader\nloader.await_batch()", "sleeping"},
		"a spin lock": {
			"libc.pthread_spin_init(lock, 0)\nfor _ in 1, 2: libc.pthread_spin_lock(lock)", "spinning; 0 at train.py:3, in <module>",
		},
		"ranks under a launcher": {
			"import multiprocessing as mp\ndef run(rank):\n    if rank: libc.pause()\n    libc.pause()\n" +
				"ranks = [mp.get_context('fork').Process(target=run, args=(rank,)) for rank in (0, 1)]\n[p.start() for p in ranks]; ranks[0].join()",
			"waiting; 0 at train.py:5, in run; 1 at train.py:4, in run",
		},
		"a pool's blocked worker": {
			"import multiprocessing as mp\ndef load(_):\n    libc.pause()\nmp.get_context('fork').Pool(2).map(load, [1])",
			"waiting; 0 at train.py:4, in load",
		},
		"a long computation": {"import hashlib\nhashlib.pbkdf2_hmac('sha256', b'', b'', 2**31 - 1)", "computing; 0 at train.py:3, in <module>"},
		"a short sleep":      {"time.sleep(200)", "unclear"},
		"the task's polling": {"while not os.path.exists('done'): time.sleep(0.05)", "unclear"},
		"another program":    {"import subprocess\nsubprocess.run(['sleep', '600'])", "opaque"},
		// It starts no sleep, because each would read its libraries and its locale, at the rate of a fast download.
		"a download by another program": {
			"import subprocess\nsubprocess.run(['bash', '-c', 'while echo >>weights; do read -t 0.1; done'])", "unclear",
		},
		"a hang below a shell that has worked before": {
			"os.execlp('sh', 'sh', '-c', 'head -c 200M /dev/zero | sha1sum >/dev/null; $0 -c \"import time; time.sleep(10**7)\"; :', sys.executable)",
			"waiting; 0 at <string>:1, in <module>",
		},
		"a loop at one line": {"for _ in range(10**6): libc.poll(None, 0, 20)", "working"},
		"a breakpoint":       {"breakpoint()\npass", "working"},
		"a server":           {"import socketserver as s\ns.TCPServer(('127.0.0.1', 0), s.BaseRequestHandler).serve_forever()", "working"},
		"a server's thread":  {"import asyncio\nthreading.Thread(target=asyncio.new_event_loop().run_forever).start()\nthreading.Event().wait()", "waiting; may serve; 0 at train.py:4, in <module>"},
		// Since 3.15, such a loop has no iterator, and keeps its index in the frame.
		"a loop over a list of equal items": {"for _ in [None] * 10**6: libc.poll(None, 0, 20)", "working"},
		"a thread at work": {
			"def validate():\n    for _ in range(10**6): libc.poll(None, 0, 20)\nt = threading.Thread(target=validate); t.start(); t.join()",
			"working",
		},
	} {
		for _, python := range pythons(t) {
			t.Run(name+" in "+python, func(t *testing.T) {
				t.Parallel()
				awaitLooks(t, start(t, python, test.script), nil, test.wanted)
			})
		}
	}
}

func TestOnlyLoadKeepsAProgramWhoseScriptIsOverFromWaiting(t *testing.T) {
	const handler = "import atexit\n@atexit.register\ndef flush():\n    "
	for name, test := range map[string]struct{ script, wanted string }{
		"a handler that tries again for ever": {handler + "for n in range(10**6): time.sleep(0.05)", "waiting; 0 at train.py:5, in flush"},
		"a handler that spins":                {handler + "libc.pthread_spin_init(lock, 0); libc.pthread_spin_lock(lock); libc.pthread_spin_lock(lock)", "waiting; 0 at train.py:5, in flush"},
		"a library's thread":                  {"import loader\nthreading.Thread(target=loader.fetch).start()", "waiting; 0 at loader.py:5, in fetch"},
		"a child": {
			"import multiprocessing as mp\ndef watch(): libc.pause()\nmp.get_context('fork').Process(target=watch).start()",
			"waiting; 0 at train.py:3, in watch",
		},
		"a server's thread": {
			"import socketserver as s\ndef serve(): s.TCPServer(('127.0.0.1', 0), None).serve_forever()\nthreading.Thread(target=serve).start()",
			"waiting; may serve; 0 at train.py:3, in serve",
		},
		"a handler that uploads": {handler + "while True: open('/dev/null', 'wb').write(bytes(10_000)); time.sleep(0.05)", "working"},
		"a thread that computes": {"threading.Thread(target=lambda: sum(n for n in range(10**12))).start()", "working"},
	} {
		for _, python := range pythons(t) {
			t.Run(name+" in "+python, func(t *testing.T) {
				t.Parallel()
				pid := start(t, python, test.script)
				awaitLooks(t, pid, []int{pid}, test.wanted)
			})
		}
	}
}

func TestOnlyACertainWaitCountsAsBlocked(t *testing.T) {
	spinning := Look{Verdict: Waiting, Active: 2, IsComputing: true}
	for name, test := range map[string]struct {
		look           Look
		busyGPUs       int
		quiet, blocked bool
	}{
		"ranks that sleep":                  {Look{Verdict: Waiting}, 0, true, true},
		"ranks that spin on their GPUs":     {spinning, 2, true, true},
		"a rank computes beside one at GPU": {spinning, 1, false, false},
		"a spin lock without a GPU":         {Look{Verdict: Waiting, Active: 1}, 0, true, false},
		"another program":                   {Look{Verdict: Opaque}, 0, true, false},
		"a long sleep":                      {Look{Verdict: Sleeping}, 0, true, false},
		"signs of life":                     {Look{Verdict: Unclear}, 0, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			var clock Clock
			var last *Standstill
			for range 20 {
				last = clock.Add(test.look, func() int { return test.busyGPUs })
			}
			if last.Seconds != 100 || (last.QuietSeconds > 90) != test.quiet || (last.BlockedSeconds > 90) != test.blocked {
				t.Errorf("the standstill is %+v", last)
			}
			if after := clock.Add(Look{Verdict: Working}, nil); after != nil {
				t.Errorf("after progress, the standstill is %+v", after)
			}
		})
	}
}
