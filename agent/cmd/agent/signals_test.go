package main

import (
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// trainScript saves on Ctrl-C, prints while it does so, and exits with 0. Its arguments are Python statements that run first.
const trainScript = `import _thread, ctypes, mmap, os, signal, subprocess, sys, time
def save(name):
    print("saving on", name, flush=True)
    time.sleep(0.3)
    print("saved", flush=True)
    sys.exit(0)
def on(name):
    signal.signal(getattr(signal, name), lambda *_: save(name))
def fork_worker():
    reader, writer = os.pipe()
    if os.fork() == 0:
        signal.signal(signal.SIGTERM, lambda *_: os._exit(1))
        try:
            os.write(writer, b"!")
            time.sleep(600)
        finally:
            os._exit(0)
    os.read(reader, 1)
    signal.signal(signal.SIGCHLD, lambda *_: os.waitpid(-1, os.WNOHANG)[1] and os._exit(9))
def block(kind):
    libc, lock = ctypes.CDLL(None), ctypes.create_string_buffer(64)
    getattr(libc, f"pthread_{kind}_init")(lock, 0)
    take = getattr(libc, f"pthread_{kind}_lock")
    take(lock)
    sys.setswitchinterval(600)  # The other thread runs only once this one is inside its call.
    _thread.start_new_thread(lambda: open("../output/ready", "w").write("!"), ())
    take(lock)
def allocate(seconds):
    for _ in range(seconds * 10):
        mmap.mmap(-1, 1)[0] = 1
        time.sleep(0.1)
def prepare(work):
    signal.signal(signal.SIGINT, lambda *_: (work(), save("SIGINT")))
for statement in sys.argv[1:]:
    exec(statement)
try:
    with open("../output/ready", "w") as file:
        file.write("ready")
    while True:
        time.sleep(0.05)
except KeyboardInterrupt:
    save("SIGINT")
`

// forwarderScript passes SIGTERM on to its child, as uv does.
const forwarderScript = `$child = fork or exec @ARGV; $SIG{TERM} = sub { kill TERM => $child }; waitpid $child, 0; exit $? >> 8`

// torchrunScript imitates torchrun: its worker has a session of its own, and gets the signal that it gets
// unless it has ended. With a long grace period, the agent signals torchrun just when that happens.
const torchrunScript = `import contextlib, os, signal, subprocess, sys
def forward(number, _):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(worker.pid, number)
signal.signal(signal.SIGTERM, forward)
signal.signal(signal.SIGINT, forward)
worker = subprocess.Popen([sys.executable, *sys.argv[1:]], start_new_session=True)
worker.wait()
`

func (p *pod) writeTrainer() {
	p.t.Helper()
	for _, program := range []string{"python3", "perl", "bash"} {
		if _, err := exec.LookPath(program); err != nil {
			p.t.Skip("needs " + program)
		}
	}
	for name, text := range map[string]string{
		"train.py": trainScript, "forward.pl": forwarderScript, "torchrun": torchrunScript,
		"driver.py": "import subprocess, sys\ntry:\n    subprocess.run([sys.executable, *sys.argv[1:]])\n    print('evaluated')\nexcept KeyboardInterrupt:\n    pass",
		"trap.sh":   "trap 'echo trapped; exit' INT\necho ready >../output/ready\nwhile :; do sleep 0.05; done",
	} {
		must(p.t, os.WriteFile(p.root.Input()+"/"+name, []byte(text), 0o644))
	}
}

func (p *pod) startTrainer(script string, more fields) {
	p.t.Helper()
	p.writeTrainer()
	order := fields{"isStrict": true}
	maps.Copy(order, more)
	p.start(1, "cd input; "+script, order)
}

func savedOn(signal string) string { return "saving on " + signal + "\nsaved\n" }

func TestAStopLetsEachProcessSaveOnTheSignalThatItHandles(t *testing.T) {
	for name, test := range map[string]struct{ script, log string }{
		"on Ctrl-C":                  {`exec python3 train.py`, savedOn("SIGINT")},
		"on SIGTERM":                 {`python3 train.py 'on("SIGTERM")' && echo evaluated`, savedOn("SIGTERM")},
		"before another command":     {`python3 train.py && echo evaluated`, savedOn("SIGINT")},
		"in bash":                    {`bash -c 'python3 train.py; echo evaluated'; echo evaluated`, savedOn("SIGINT")},
		"in bash with an EXIT trap":  {`bash -c 'trap "echo left" EXIT; python3 train.py; echo evaluated'`, savedOn("SIGINT") + "left\n"},
		"in a pipeline":              {`python3 train.py 2>&1 | tee log | cat && echo evaluated`, savedOn("SIGINT")},
		"on SIGTERM in a pipeline":   {`python3 train.py 'on("SIGTERM")' | tee log`, savedOn("SIGTERM")},
		"under a wrapper":            {`perl forward.pl python3 train.py && echo evaluated`, savedOn("SIGINT")},
		"under timeout":              {`timeout 1h python3 train.py && echo evaluated`, savedOn("SIGINT")},
		"under subprocess.run":       {`python3 driver.py train.py`, savedOn("SIGINT")},
		"on SIGTERM under that":      {`python3 driver.py train.py 'on("SIGTERM")'`, savedOn("SIGTERM")},
		"with a DataLoader's worker": {`python3 train.py 'fork_worker()'`, savedOn("SIGINT")},
		"under torchrun":             {`python3 torchrun train.py && echo evaluated`, savedOn("SIGINT")},
		"on SIGTERM under torchrun":  {`python3 torchrun train.py 'on("SIGTERM")'`, savedOn("SIGTERM")},
		"under all of these":         {`perl forward.pl python3 torchrun train.py 'fork_worker()' | tee log && echo evaluated`, savedOn("SIGINT")},
		"on SIGTERM under all":       {`perl forward.pl python3 torchrun train.py 'on("SIGTERM")' 'fork_worker()' | tee log && echo evaluated`, savedOn("SIGTERM")},
		"on SIGTERM under a wrapper": {`perl forward.pl python3 train.py 'on("SIGTERM")'`, savedOn("SIGTERM")},
		"on SIGTERM with a worker":   {`python3 train.py 'on("SIGTERM")' 'fork_worker()'`, savedOn("SIGTERM")},
		"under a trap that forwards": {`bash -c 'trap "kill \$! 2>/dev/null" TERM; python3 torchrun train.py "on(\"SIGTERM\")" & wait'`, savedOn("SIGTERM")},
		"in a trap of bash":          {`bash trap.sh; echo evaluated`, "trapped\n"},
		"in a trap of sh":            {`sh trap.sh; echo evaluated`, "trapped\n"},
		"if it ignores SIGINT":       {`exec python3 train.py 'signal.signal(signal.SIGINT, signal.SIG_IGN)'`, ""},
		"if it waits for SIGTERM":    {`python3 train.py 'signal.pthread_sigmask(signal.SIG_BLOCK, [15]); open("../output/ready", "w").write("!")' 'while not signal.sigpending(): time.sleep(0.05)' 'save("SIGTERM")'`, savedOn("SIGTERM")},
		"as a background job":        {`python3 train.py & wait; echo evaluated`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := startPod(t)
			p.startTrainer(test.script, nil)
			p.waitForFile("ready")
			p.stop()
			state := p.end()
			equal(t, "log", p.log(), test.log)
			equal(t, "reason", state.Reason, "stopped")
			equal(t, "was killed", state.IsKilled(), false)
			equal(t, "has succeeded", state.HasSucceeded(), false)
		})
	}
}

// A shell that gets no CPU acts on its signals late, and its death must not hang up on the job in between.
func TestAJobSavesThoughItsShellIsStarved(t *testing.T) {
	p := startPod(t)
	p.writeTrainer()
	script := `cd input; timeout 1h python3 train.py "os.sched_setscheduler($$, os.SCHED_IDLE, os.sched_param(0))" && echo evaluated`
	const attempts = 20
	for attempt := 1; attempt <= attempts; attempt++ {
		p.start(attempt, script, nil)
		p.waitForFile("ready")
		must(t, os.Remove(p.root.Output()+"/ready"))
		p.stop()
		p.end()
	}
	equal(t, "saves", strings.Count(p.log(), savedOn("SIGINT")), attempts)
}

func TestDeathByTheAgentsSigintHasTheExitCodeOfAStop(t *testing.T) {
	p := startPod(t)
	p.startTrainer(`exec python3 -c 'import time; open("../output/ready", "w").write("!"); time.sleep(600)'`, nil)
	p.waitForFile("ready")
	p.stop()
	equal(t, "exit code", *p.end().ExitCode, 143)
}

func TestAProcessThatWaitsForALostPeerGetsSigterm(t *testing.T) {
	for name, script := range map[string]string{
		"asleep, like Gloo":   `exec python3 train.py 'block("mutex")'`,
		"spinning, like CUDA": `exec nice python3 train.py 'block("spin")'`,
		"under torchrun":      `python3 torchrun train.py 'block("mutex")' | cat && echo evaluated`,
	} {
		t.Run(name, func(t *testing.T) {
			p := startPod(t)
			p.startTrainer(script, nil)
			p.waitForFile("ready")
			p.call("POST", "/stop", fields{"reason": "peer"})
			equal(t, "exit code", *p.end().ExitCode, 143)
			equal(t, "log", p.log(), "dekuper: a worker failed; no reaction to SIGINT, so sending SIGTERM\n")
		})
	}
}

func TestASlowSaveIsNotTakenForAWaitForALostPeer(t *testing.T) {
	for name, test := range map[string]struct{ reason, work, log string }{
		"if it has printed":   {"peer", `(print("wait", flush=True), time.sleep(7))`, "wait\n"},
		"if it fills memory":  {"peer", `allocate(7)`, ""},
		"if no peer has gone": {"stopped", `time.sleep(7)`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := startPod(t)
			p.startTrainer(`python3 torchrun train.py 'prepare(lambda: `+test.work+`)'`, nil)
			p.waitForFile("ready")
			p.call("POST", "/stop", fields{"reason": test.reason})
			equal(t, "log", p.log(), test.log+savedOn("SIGINT"))
		})
	}
}

func TestATrapForSigtermRunsEvenIfItsProgramSwallowsSigint(t *testing.T) {
	p := startPod(t)
	p.startTrainer(`bash -c "trap 'echo trapped; kill -KILL 0' TERM;
		python3 train.py 'signal.signal(signal.SIGINT, lambda *_: None)' & wait"`, fields{"graceSeconds": 20})
	p.waitForFile("ready")
	p.stop()
	equal(t, "log", p.log(), "trapped\n")
}

func TestAStopSendsTheChosenSignalToThoseWhoHandleIt(t *testing.T) {
	for name, test := range map[string]struct{ signal, script, log string }{
		"a handler":        {"SIGUSR1", `python3 train.py 'on("SIGUSR1")' 'fork_worker()' | tee log && echo evaluated`, savedOn("SIGUSR1")},
		"no handler":       {"SIGUSR1", `python3 train.py`, savedOn("SIGINT")},
		"torchrun":         {"SIGUSR1", `python3 torchrun train.py 'on("SIGUSR1")' && echo evaluated`, savedOn("SIGUSR1")},
		"SIGINT over TERM": {"SIGINT", `python3 train.py 'on("SIGTERM")' && echo evaluated`, savedOn("SIGINT")},
		"only SIGTERM":     {"SIGTERM", `python3 train.py`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := startPod(t)
			p.startTrainer(test.script, fields{"signal": fields{"name": test.signal}})
			p.waitForFile("ready")
			p.stop()
			equal(t, "log", p.log(), test.log)
		})
	}
}

func TestAProgramThatGoesOnAfterTheChosenSignalGetsSigterm(t *testing.T) {
	p := startPod(t)
	p.startTrainer(`python3 train.py 'on("SIGTERM")' 'signal.signal(signal.SIGUSR1, lambda *_: print("noted", flush=True))'`,
		fields{"signal": fields{"name": "SIGUSR1"}, "graceSeconds": 20})
	p.waitForFile("ready")
	p.stop()
	equal(t, "log", p.log(), "noted\n"+savedOn("SIGTERM"))
}

// leaveOnlyTheLead shortens the time limit to what the signal's lead is in these tests, so that the signal is due.
func (p *pod) leaveOnlyTheLead() {
	p.call("POST", "/extend", fields{"extendedSeconds": 1, "mostSeconds": 290})
}

func TestAnExitAfterTheEarlySignalIsTheTimeLimit(t *testing.T) {
	for name, script := range map[string]string{
		"alone":                  `exec python3 train.py 'on("SIGUSR1")'`,
		"before another command": `bash -c "python3 train.py 'on(\"SIGUSR1\")' | cat && echo evaluated" && echo evaluated`,
	} {
		t.Run(name, func(t *testing.T) {
			p := startPod(t)
			p.startTrainer(script, fields{"signal": fields{"name": "SIGUSR1", "leadSeconds": 290}})
			p.waitForFile("ready")
			p.leaveOnlyTheLead()
			equal(t, "reason", p.end().Reason, "time-limit")
			equal(t, "log", p.log(), savedOn("SIGUSR1"))
		})
	}
}

func TestAnEarlySignalThatNobodyHandlesChangesNothing(t *testing.T) {
	p := startPod(t)
	p.start(1, `echo ready >output/ready; until [ -e go ]; do sleep 0.05; done`, fields{"signal": fields{"name": "SIGUSR1", "leadSeconds": 290}})
	p.waitForFile("ready")
	p.leaveOnlyTheLead()
	p.until("the log says so", func() bool {
		_, log := p.call("GET", "/log", nil)
		return strings.Contains(log, "no process handles SIGUSR1")
	})
	must(t, os.WriteFile(string(p.root)+"/go", nil, 0o644))
	equal(t, "has succeeded", p.end().HasSucceeded(), true)
}

func TestASlurmJobSavesOnItsSignal(t *testing.T) {
	early := func(isForBatchShell bool) fields {
		return fields{"name": "SIGUSR1", "leadSeconds": 290, "isForBatchShell": isForBatchShell}
	}
	for name, test := range map[string]struct {
		signal      fields
		script, log string
	}{
		"its tasks":       {early(false), `srun python3 train.py 'on("SIGUSR1")'; echo evaluated`, savedOn("SIGUSR1")},
		"its batch shell": {early(true), `trap 'echo trapped; kill -USR1 $!; wait; exit' USR1; srun python3 train.py 'on("SIGUSR1")' & wait`, "trapped\n" + savedOn("SIGUSR1")},
		"SIGTERM":         {nil, `srun python3 torchrun train.py 'on("SIGTERM")' 'fork_worker()'; echo evaluated`, savedOn("SIGTERM")},
		"Ctrl-C":          {nil, `srun python3 train.py; echo evaluated`, savedOn("SIGINT")},
	} {
		t.Run(name, func(t *testing.T) {
			p := startPod(t)
			p.openKey()
			p.startTrainer(`exec dekuper-sbatch bash -c "$SCRIPT"`, fields{
				"signal": test.signal, "env": fields{"SCRIPT": test.script, "NODE_RANK": "0", "NODE_IPS": p.address, "SLURM_JOB_ID": "7"},
			})
			p.waitForFile("ready")
			if test.signal == nil {
				p.stop()
			} else {
				p.leaveOnlyTheLead()
			}
			equal(t, "log", p.log(), test.log)
			equal(t, "has succeeded", p.end().HasSucceeded(), false)
		})
	}
}
