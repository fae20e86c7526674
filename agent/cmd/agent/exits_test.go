package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dekuper.io/agent/internal/incidents"
	"dekuper.io/agent/internal/task"
)

// evaluator runs its argument, so that each case needs no file of its own.
const evaluator = "import atexit, ctypes, os, subprocess, sys, threading, time\n" +
	"exec(compile(sys.argv[1], 'model.py', 'exec'))\n"

// testPythons returns the system's python3, and the interpreters that DEKUPER_TEST_PYTHONS lists.
func testPythons(t *testing.T) []string {
	requireCommand(t, "Python 3 and bash", "PATH=/usr/bin:/bin; python3 -V && bash --version")
	return append([]string{"/usr/bin/python3"}, filepath.SplitList(os.Getenv("DEKUPER_TEST_PYTHONS"))...)
}

// startScript runs a script file, in which python3 is the given interpreter.
func (p *pod) startScript(attempt int, python, command, script string) {
	folder := p.root.Input()
	must(p.t, os.WriteFile(folder+"/train.py", []byte(evaluator), 0o644))
	must(p.t, os.WriteFile(folder+"/run.sh", []byte(script), 0o644))
	env := fields{"PATH": filepath.Dir(python) + ":/usr/bin:/bin", "NODE_RANK": "0", "NODE_IPS": p.address}
	p.start(attempt, "cd input; "+command, fields{"env": env, "isStrict": true})
}

// programEnds summarizes the incidents that are about how programs have ended.
func programEnds(state task.State) string {
	var found []string
	for _, one := range state.Incidents {
		if one.Kind == incidents.Crash || one.Kind == incidents.ExitBlocked {
			text := fmt.Sprintf("%s %s:%d code=%d %s %s", one.Command, one.Script, one.Line, one.ExitCode, one.Error, one.Place)
			found = append(found, strings.Join(strings.Fields(text), " "))
		}
	}
	return strings.Join(found, "; ")
}

func TestEachEndOfAPythonProgramIsSeenThroughAScript(t *testing.T) {
	const crashed = "python3 train.py run.sh:1 "
	for _, python := range testPythons(t) {
		t.Run(python, func(t *testing.T) {
			p := startPod(t)
			for attempt, test := range []struct{ program, wanted string }{
				{"1 / 0", crashed + "code=1 ZeroDivisionError model.py:1"},
				{"sys.excepthook = lambda *_: None; 1 / 0", crashed + "code=1 ZeroDivisionError model.py:1"},
				{"sys.excepthook = lambda *_: os._exit(4); 1 / 0", crashed + "code=4 ZeroDivisionError model.py:1"},
				{"try: 1 / 0\nexcept Exception: sys.exit(1)", crashed + "code=1 ZeroDivisionError model.py:1"},
				{"raise SystemExit(3)", crashed + "code=3"},
				{"ctypes.string_at(0)", crashed + "code=0 Segmentation fault"},
				{"sys.exit(0)", ""},
				{"try: sys.exit(1)\nexcept SystemExit as stop: assert stop.code == 1", ""},
				{"try: 1 / 0\nexcept Exception as error: sys.last_value = error", ""},
				{"threading.Thread(target=lambda: 1 / 0).start()", ""},
				{"subprocess.run([sys.executable, sys.argv[0], \"1 / 0\"]); os.system(\"python3 train.py 1/0; true\")", ""},
				{"os.wait() if os.fork() else ctypes.string_at(0)", ""},
				{"atexit.register(os.abort)", ""},
				{"raise KeyboardInterrupt", ""},
			} {
				p.startScript(attempt+1, python, "bash run.sh", "python3 train.py '"+test.program+"' 2>&1 | tee log\necho done")
				equal(t, test.program, programEnds(p.end()), test.wanted)
			}
		})
	}
}

func TestACrashCountsOnlyIfNothingAboveItHandlesIt(t *testing.T) {
	const crash, cause = "python3 train.py 1/0", " code=1 ZeroDivisionError model.py:1"
	const flaky = `python3 train.py 'os.path.exists("tried") or os.mkdir("tried") or 1/0'`
	python, p := testPythons(t)[0], startPod(t)
	p.openKey()
	for attempt, test := range []struct{ command, script, wanted string }{
		{"sh run.sh", "cd /; cd - >/dev/null\n" + crash + " &\npython3 train.py 1 &\nwait", "python3 train.py run.sh:2" + cause},
		{crash + " & wait", "", "python3 train.py :1" + cause},
		{"bash run.sh | tee log", "(timeout 600 " + crash + "; true)\ntrue", "python3 train.py run.sh:1" + cause},
		{"bash run.sh", "export PYTHONPATH=.\n" + crash + "\ntrue", "python3 train.py run.sh:2" + cause},
		{"bash run.sh", "python3 absent.py\ntrue", "python3 run.sh:1 code=2"},
		{"bash run.sh", "for s in 1 0; do S=$s python3 train.py '1 / (os.environ[\"S\"] == \"0\")'; done", "python3 train.py run.sh:1" + cause},
		{"dekuper-sbatch bash run.sh", crash + "\ntrue", "python3 train.py run.sh:1" + cause},
		{"dekuper-sbatch bash run.sh", "srun " + crash + "\ntrue", "srun train.py run.sh:1" + cause},
		{"dekuper-sbatch bash run.sh", "srun sh -c '" + crash + "; true'", "python3 train.py :1" + cause},
		{"dekuper-sbatch bash run.sh", "srun sh -c 'true; " + crash + "' || true\nsrun absent\ntrue", ""},
		{"bash run.sh || true", crash, ""},
		{"bash run.sh", crash, ""}, // The exit code shows it.
		{"bash run.sh", "python3 -c 'import absent' || true\npython3 -c 'import absent; print(absent)'\npython3 -m pip absent\ntrue", ""},
		{"bash run.sh", "for n in 1 2; do " + flaky + "; done", ""},
		{"bash run.sh", "python3 train.py 'while True: print(1)' | head -1", ""},
	} {
		p.startScript(attempt+1, python, test.command, test.script)
		equal(t, test.command+" with "+test.script, programEnds(p.end()), test.wanted)
	}
}

func TestAProgramThatCannotExitIsEndedWithItsOwnExitCodeAndItsScriptGoesOn(t *testing.T) {
	const block = "def block():\n    open(\"../output/ready\", \"w\").write(\"!\")\n    "
	const deadlock = "lock = ctypes.create_string_buffer(64); [ctypes.PyDLL(None).pthread_mutex_lock(lock) for _ in (1, 2)]\n"
	for name, test := range map[string]struct{ program, log, incident string }{
		"an exit handler": {
			block + "while True: time.sleep(5)\natexit.register(print, \"flushed\"); atexit.register(block)",
			"flushed\ncode 0\n", "code=0 model.py:3, in block",
		},
		"a thread after an exception": {
			block + "threading.Event().wait()\nthreading.Thread(target=block).start(); 1 / 0", "code 1\n", "code=1 ZeroDivisionError model.py:3, in block",
		},
		"a child": {
			block + "time.sleep(999)\nimport multiprocessing as mp; mp.get_context(\"fork\").Process(target=block).start()",
			"code 0\n", "code=0 model.py:3, in block",
		},
		"native code": {block + deadlock + "atexit.register(block); raise SystemExit(7)", "code 7\n", "code=7 model.py:3, in "},
	} {
		for _, python := range testPythons(t) {
			t.Run(name+" in "+python, func(t *testing.T) {
				p := startPod(t)
				p.startScript(1, python, "bash run.sh", "{ python3 train.py '"+test.program+"' 2>/dev/null || code=$?; echo code ${code:-0}; } | cat")
				p.waitForFile("ready")
				standstill := p.waitFor(func(state task.State) bool { return state.Standstill != nil && state.Standstill.ExitSeconds > 5 }).Standstill
				p.call("POST", "/stacks", fields{"exitSeconds": standstill.ExitSeconds - 5})
				state := p.end()
				equal(t, "log", p.log(), test.log)
				equal(t, "success", state.HasSucceeded(), true)
				equal(t, "leftovers", slices.ContainsFunc(state.Incidents, func(one incidents.Incident) bool { return one.Kind == incidents.LeftRunning }), false)
				if ends := programEnds(state); !strings.HasPrefix(ends, "python3 train.py :0 "+test.incident) {
					t.Errorf("the incidents are %q", ends)
				}
			})
		}
	}
}

func TestTheHooksLeaveNothingInASnapshot(t *testing.T) {
	python, p := testPythons(t)[0], startPod(t)
	p.openKey()
	p.start(1, python+" -c pass", nil)
	p.end()
	_, chunks := p.snapshot()
	equal(t, "chunks", len(chunks), 0)
}

func TestACrashIsSeenInTheInstallersIsolatedEnvironmentWithAnotherPythonPath(t *testing.T) {
	python, p := testPythons(t)[0], startPod(t)
	environment := p.root.Temporary() + "/.dekuper-install/env/python"
	p.startAfterSetup(1, fmt.Sprintf("%s -m venv --without-pip %s; export PATH=%[2]s/bin:$PATH", python, environment),
		"PYTHONPATH=. python3 -c 'exit(3)'; true")
	equal(t, "incidents", programEnds(p.end()), "python3 :1 code=3")
}
