package container

import (
	"encoding/json"
	"fmt"
	"io"
	"os"

	"dekuper.io/agent/internal/sessions/frames"
	"dekuper.io/agent/internal/userland"
	"github.com/creack/pty"
)

// runBeside runs a command and exchanges its streams with the helper as frames.
func (f *first) runBeside(order Order, from io.Reader, to *frames.Writer, told <-chan struct{}) (exitCode int) {
	input, outputs, standard, err := open(order.Terminal)
	if err != nil {
		fmt.Fprintln(to.Stream(frames.Stderr), "dekuper: cannot open the command's streams:", err)
		return userland.NotStarted
	}
	go func() {
		for {
			stream, text, err := frames.Read(from)
			switch {
			case err != nil:
				return
			case stream == frames.Resize:
				var size frames.Size
				if json.Unmarshal(text, &size) == nil {
					pty.Setsize(input, &pty.Winsize{Rows: size.Rows, Cols: size.Columns})
				}
			case len(text) > 0:
				input.Write(text)
			case order.Terminal == nil: // On a terminal, a key ends the input.
				input.Close()
			}
		}
	}()
	var copies []*Output
	for at, output := range outputs {
		copies = append(copies, CopyOutput(output, to.Stream(byte(frames.Stdout+at))))
	}
	exitCode = f.run(order, standard, told)
	for _, copy := range copies {
		copy.Settle()
	}
	closeAll(append(outputs, input)...) // Background programs may keep them open.
	return exitCode
}

// open opens a terminal, or pipes if there is no size. `standard` are the command's stdin, stdout and stderr; the others are our ends.
func open(terminal *frames.Size) (input *os.File, outputs []*os.File, standard [3]*os.File, err error) {
	if terminal != nil {
		ours, theirs, err := pty.Open()
		if err == nil {
			err = pty.Setsize(ours, &pty.Winsize{Rows: terminal.Rows, Cols: terminal.Columns})
		}
		return ours, []*os.File{ours}, [3]*os.File{theirs, theirs, theirs}, err
	}
	var pipes [3][2]*os.File
	for stream := range pipes {
		if pipes[stream][0], pipes[stream][1], err = os.Pipe(); err != nil {
			return nil, nil, standard, err
		}
	}
	stdin, stdout, stderr := pipes[0], pipes[1], pipes[2]
	return stdin[1], []*os.File{stdout[0], stderr[0]}, [3]*os.File{stdin[0], stdout[1], stderr[1]}, nil
}
