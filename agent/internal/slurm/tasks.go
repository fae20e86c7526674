package slurm

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"dekuper.io/agent/internal/container"
)

// launch describes a task to its node. Only the script's changes to the environment are sent, so that variables
// such as NODE_RANK keep each worker's own value.
type launch struct {
	Command     []string
	Folder      string
	Set         environment
	Unset       []string
	SelectsGPUs bool
	GPUs        []int
	// Root is the root folder of srun's pod, which is not / if pods are plain processes.
	Root string
}

// signalLag lets the node handle a stop's SIGTERM, on which a task may have exited first.
const signalLag = 100 * time.Millisecond

// taskWrapper looks the program up in the task's own PATH, and also runs a script that has no #! line.
const taskWrapper = `export SLURM_TASK_PID=$$; exec "$@"`

func (n *node) commandFor(task launch) *exec.Cmd {
	relocate := strings.NewReplacer(task.Root, string(n.root)).Replace
	env := currentEnvironment()
	devices := strings.Split(env[visibleGPUs], ",")
	for _, name := range task.Unset {
		delete(env, name)
	}
	for name, value := range task.Set {
		env[name] = relocate(value)
	}
	if task.SelectsGPUs {
		var own []string
		for _, gpu := range task.GPUs {
			if gpu < len(devices) {
				own = append(own, devices[gpu])
			}
		}
		env[visibleGPUs] = strings.Join(own, ",")
	} else if all, has := env["SLURM_JOB_GPUS"]; has {
		env["SLURM_STEP_GPUS"] = all
	}
	// dash would drop the functions that the script has exported.
	shell, err := exec.LookPath("bash")
	if err != nil {
		shell = "/bin/sh"
	}
	command := &exec.Cmd{Path: shell, Args: []string{"sh", "-c", taskWrapper, "sh"}, Dir: relocate(task.Folder)}
	for _, word := range task.Command {
		command.Args = append(command.Args, relocate(word))
	}
	for name, value := range env {
		command.Env = append(command.Env, name+"="+value)
	}
	return command
}

// runTask runs one task, and relays its streams and signals.
func (n *node) runTask(c *connection, task launch) error {
	if n.stopping.Err() != nil {
		return errors.New("the run is being stopped")
	}
	command := n.commandFor(task)
	if err := os.MkdirAll(command.Dir, 0o755); err != nil { // The script may have made it, on its own node.
		return err
	}
	var pipes [3][2]*os.File
	for at := range pipes {
		reader, writer, err := os.Pipe()
		if err != nil {
			return err
		}
		defer reader.Close()
		defer writer.Close()
		pipes[at] = [2]*os.File{reader, writer}
	}
	command.Stdin, command.Stdout, command.Stderr = pipes[0][0], pipes[1][1], pipes[2][1]
	if err := command.Start(); err != nil {
		return err
	}
	pipes[0][0].Close()
	c.send(message{})
	stdout := container.CopyOutput(pipes[1][0], streamWriter{c, false})
	stderr := container.CopyOutput(pipes[2][0], streamWriter{c, true})
	alive, exited := context.WithCancel(context.Background())
	srunGone := make(chan struct{})
	go func() {
		defer close(srunGone)
		n.relayInput(alive, c, command.Process.Pid, pipes[0][1])
	}()
	command.Wait()
	exited()
	exitCode := exitCodeOf(command.ProcessState)
	if exitCode == exitTerminated && n.isStoppingSoon() {
		// The task may be a shell whose program is still saving, and must not lose its output.
		pipes[1][1].Close()
		pipes[2][1].Close()
		<-stdout.Ended
		<-stderr.Ended
	}
	time.Sleep(signalLag)
	stdout.Settle()
	stderr.Settle()
	c.send(message{HasExited: true, ExitCode: exitCode, IsStopping: n.stopping.Err() != nil})
	<-srunGone // Closing with unread input would reset the connection, and lose the last messages.
	return nil
}

// relayInput passes srun's stdin and signals on to a task until the connection ends, which kills the task.
func (n *node) relayInput(alive context.Context, c *connection, pid int, stdin *os.File) {
	deliver := func(signal syscall.Signal) {
		// A stop signals the tasks itself, and a second signal could interrupt their save.
		if (signal == syscall.SIGTERM || signal == syscall.SIGKILL) && n.isStoppingSoon() || alive.Err() != nil {
			return
		}
		for _, process := range append(container.Descendants(pid), pid) {
			syscall.Kill(process, signal)
		}
	}
	for {
		switch event, err := c.receive(); {
		case err != nil:
			go deliver(syscall.SIGKILL)
			return
		case event.Signal != 0:
			go deliver(event.Signal)
		case len(event.Data) == 0:
			stdin.Close()
		default:
			go func() {
				stdin.Write(event.Data)
				c.send(message{WantsInput: true})
			}()
		}
	}
}

type streamWriter struct {
	to       *connection
	isStderr bool
}

func (w streamWriter) Write(data []byte) (int, error) {
	return len(data), w.to.send(message{Data: data, IsStderr: w.isStderr})
}
