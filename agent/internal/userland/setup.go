package userland

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"dekuper.io/agent/internal/userland/pyhooks"
)

// SetupScript is the variable that holds the task's `setup`.
const SetupScript = "DEKUPER_SETUP"

// Setup runs the task's setup once in this container, and then becomes the command. Other commands wait for the setup. The file
// `done` is empty until the setup has succeeded. `then` runs between the two, for one command at a time. Setup returns only if the
// command cannot start.
func Setup(done, agent string, then func() error, command []string) (exitCode int, err error) {
	// The setup may use a torch that it then replaces, and its build tools probe and try again.
	restoreHooks := pyhooks.Suspend()
	if err := setUp(os.Getenv(SetupScript), done, then); err != nil {
		exitCode = NotStarted
		if ended := (*exec.ExitError)(nil); errors.As(err, &ended) && ended.ExitCode() > 0 {
			exitCode = ended.ExitCode()
		}
		return exitCode, fmt.Errorf("setup failed, so the command did not start: %w", err)
	}
	TakeExports(done)
	_ = os.Unsetenv(SetupScript)
	restoreHooks()
	pyhooks.Offer(agent) // The setup may have exported another PYTHONPATH.
	return Start("0", command)
}

// setUp writes its exports into the file `done` when the script has succeeded.
func setUp(script, done string, then func() error) error {
	file, err := os.OpenFile(done, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	for err = syscall.EINTR; err == syscall.EINTR; {
		err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX)
	}
	if err != nil {
		return err
	}
	if info, err := file.Stat(); err != nil {
		return err
	} else if info.Size() > 0 {
		return then()
	}
	agent, err := os.Executable()
	if err != nil {
		return err
	}
	last := done + ".environment"
	defer os.Remove(last)
	hook := hookFor(agent, last)
	shell := exec.Command("sh", "-e", "-c", hook+script)
	shell.Env = append(os.Environ(), setupHook+"="+hook)
	shell.Stdout, shell.Stderr = os.Stdout, os.Stderr
	if err := shell.Run(); err != nil {
		return err
	}
	environment, _ := os.ReadFile(last) // It is missing if the script has replaced the hook, or the shell.
	if err := json.NewEncoder(file).Encode(exportsIn(string(environment))); err != nil {
		return err
	}
	return then()
}
