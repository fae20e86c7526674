package strict

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// ReaderLeftCommand is the agent's subcommand that exits with 0 if HasReaderLeft.
const ReaderLeftCommand = "reader-left"

// HasReaderLeft reports whether a stage of a pipeline has failed because the next one stopped reading, as `head`
// does. Programs that ignore SIGPIPE, such as Python, exit with an ordinary error then. The stage's shell must be
// this process's parent, and its pipe this process's stdout.
func HasReaderLeft() bool {
	pipe := []unix.PollFd{{Fd: 1}}
	for {
		if _, err := unix.Poll(pipe, 0); err != unix.EINTR {
			break
		}
	}
	// The shell's counters include its children's. A stage that has written nothing cannot have met the closed pipe.
	counters, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", os.Getppid()))
	return pipe[0].Revents&unix.POLLERR != 0 && !strings.Contains(string(counters), "syscw: 0\n")
}
