package slurm

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"dekuper.io/agent/internal/exits"
	"dekuper.io/agent/internal/incidents"
	"dekuper.io/agent/internal/paths"
)

// killWait is Slurm's default time from SIGTERM to SIGKILL.
const killWait = 30 * time.Second

// nodeLossWait is how long the daemon gets to stop the script after another worker has gone.
const nodeLossWait = 2 * time.Minute

// remoteTask is srun's end of a running task.
type remoteTask struct {
	*connection
	name           string
	stdout, stderr *lineWriter
	// tookInput signals that the task has read a piece of stdin, and closes when the task ends.
	tookInput chan struct{}
	// lostNode is set before the task's end is reported.
	lostNode bool
}

// srun runs a command as the tasks of one step, and returns their highest exit code.
func srun(root paths.Root, words []string) (int, error) {
	given, command, err := parseOptions(words)
	if err != nil || len(command) == 0 {
		return 1, cmp.Or(err, errors.New("no command given"))
	}
	if os.Getenv("SLURM_OVERLAP") != "" || os.Getenv("SLURM_STEP_ID") != "" {
		given["overlap"] = "" // A step within a step would otherwise wait for its own parent.
	}
	reportEnd := exits.Join()
	reservation, granted, err := ask(root, os.Getenv(controllerVariable), message{Ask: askStep, Options: given})
	if err != nil {
		return 1, err
	}
	defer reservation.Close()
	if err := shareFiles(root, granted.Step); err != nil {
		return 1, err
	}
	template := launch{Command: command, Root: string(root), SelectsGPUs: granted.Step.SelectsGPUs}
	template.Set, template.Unset = exportedChanges(granted.Env, currentEnvironment(), given["export"])
	if template.Folder, err = filepath.Abs(given["chdir"]); err != nil {
		return 1, err
	}
	if _, err := os.Stat(template.Folder); err != nil {
		return 1, err
	}
	if addresses, err := net.LookupHost(os.Getenv("SLURMD_NODENAME")); err == nil {
		template.Set.set(addresses[0], "SLURM_LAUNCH_NODE_IPADDR", "SLURM_SRUN_COMM_HOST")
	}

	signals := make(chan os.Signal, 8)
	// With SIGPIPE caught, the tasks can still save after a stop has ended the `tee` behind srun.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGUSR1, syscall.SIGUSR2)
	var tasks []*remoteTask
	files := outputs{options: given, files: map[string]*os.File{}}
	for rank, planned := range granted.Step.tasks(given) {
		task := &remoteTask{name: fmt.Sprintf("%s: task %d", planned.host, rank), tookInput: make(chan struct{}, 1)}
		if task.stdout, task.stderr, err = files.open(planned.variables); err != nil {
			return 1, err
		}
		own := template
		own.Set, own.GPUs = maps.Clone(template.Set), planned.gpus
		maps.Copy(own.Set, planned.variables)
		if task.connection, _, err = ask(root, planned.host, message{Ask: askTask, Task: own}); err != nil {
			return 1, fmt.Errorf("%s: %w", task.name, err)
		}
		tasks = append(tasks, task)
	}
	go broadcastInput(tasks)
	exitCode, wasCancelled := await(tasks, signals, given.has("kill-on-bad-exit") && given["kill-on-bad-exit"] != "0")
	if !wasCancelled && slices.ContainsFunc(tasks, func(task *remoteTask) bool { return task.lostNode }) {
		// A task that saves on SIGTERM may exit with 0, but the script must not take its work for finished.
		fmt.Fprintln(os.Stderr, "srun: A node of this step is stopping or lost.")
		select {
		case <-signals:
			return exitTerminated, nil
		case <-time.After(nodeLossWait):
			return 1, errors.New("node failure")
		}
	}
	if exitCode != 0 && exitCode != exitTerminated && !wasCancelled {
		report(root, incidents.Failed, "srun")
	}
	if !wasCancelled {
		reportEnd(exitCode)
	}
	return exitCode, nil
}

// exportedChanges returns how the tasks' environment differs from the job's, given srun's --export.
func exportedChanges(job, current environment, export string) (set environment, unset []string) {
	set = environment{}
	for item := range strings.SplitSeq(cmp.Or(export, "ALL"), ",") {
		if name, value, hasValue := strings.Cut(item, "="); hasValue {
			set[name] = value
		} else if value, exists := current[name]; exists {
			set[name] = value
		} else if strings.EqualFold(name, "ALL") {
			for name, value := range current {
				if before, had := job[name]; !had || before != value {
					set[name] = value
				}
			}
			for name := range job {
				if _, has := current[name]; !has {
					unset = append(unset, name)
				}
			}
		}
	}
	return set, unset
}

func await(tasks []*remoteTask, signals <-chan os.Signal, killsOnFailure bool) (highest int, wasCancelled bool) {
	exitCodes := make(chan int)
	for _, task := range tasks {
		go func() { exitCodes <- task.follow() }()
	}
	signalAll := func(signal syscall.Signal) {
		for _, task := range tasks {
			task.send(message{Signal: signal})
		}
	}
	var kill <-chan time.Time
	for left := len(tasks); left > 0; {
		select {
		case received := <-signals:
			wasCancelled = wasCancelled || received == syscall.SIGTERM || received == syscall.SIGINT
			signalAll(received.(syscall.Signal))
			if wasCancelled {
				kill = time.After(killWait)
			}
		case <-kill:
			signalAll(syscall.SIGKILL)
		case exitCode := <-exitCodes:
			// The codes of the tasks that srun has ended would hide that of the failure.
			if left--; kill == nil || wasCancelled {
				highest = max(highest, exitCode)
			}
			if exitCode != 0 && killsOnFailure && kill == nil {
				signalAll(syscall.SIGTERM)
				kill = time.After(killWait)
			}
		}
	}
	return highest, wasCancelled
}

// follow copies a task's output, and returns its exit code.
func (t *remoteTask) follow() int {
	defer t.Close()
	defer close(t.tookInput)
	event, err := t.receive()
	for ; err == nil && !event.HasExited; event, err = t.receive() {
		switch {
		case event.WantsInput:
			t.tookInput <- struct{}{}
		case event.IsStderr:
			t.stderr.write(event.Data)
		default:
			t.stdout.write(event.Data)
		}
	}
	t.lostNode = err != nil || event.IsStopping
	t.stdout.flush()
	t.stderr.flush()
	if err != nil {
		fmt.Fprintf(os.Stderr, "srun: error: %s: Lost the connection: %v\n", t.name, err)
		return 1
	}
	if event.ExitCode != 0 && event.ExitCode != exitTerminated {
		fmt.Fprintf(os.Stderr, "srun: error: %s: Exited with exit code %d\n", t.name, event.ExitCode)
	}
	return event.ExitCode
}

// broadcastInput copies stdin to all tasks, at the pace of the slowest.
func broadcastInput(tasks []*remoteTask) {
	buffer := make([]byte, 64<<10)
	for {
		length, _ := os.Stdin.Read(buffer)
		for _, task := range tasks {
			task.send(message{Data: buffer[:length]})
		}
		if length == 0 {
			return
		}
		for _, task := range tasks {
			<-task.tookInput
		}
	}
}
