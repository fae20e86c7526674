package slurm

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

// outputs opens the destinations of srun's --output and --error.
type outputs struct {
	options options
	files   map[string]*os.File
}

func (o outputs) open(task environment) (stdout, stderr *lineWriter, err error) {
	stdout, stderr = &lineWriter{to: os.Stdout}, &lineWriter{to: os.Stderr}
	patterns := map[*lineWriter]string{stdout: o.options["output"], stderr: cmp.Or(o.options["error"], o.options["output"])}
	for writer, pattern := range patterns {
		if o.options.has("label") {
			writer.label = task["SLURM_PROCID"] + ": "
		}
		switch pattern {
		case "", "all":
		case "none":
			writer.to = io.Discard
		default:
			lookUp := func(name string) string { return cmp.Or(task[name], os.Getenv(name)) }
			if writer.to, err = o.file(expandFilename(pattern, lookUp)); err != nil {
				return nil, nil, err
			}
		}
	}
	return stdout, stderr, nil
}

func (o outputs) file(path string) (file *os.File, err error) {
	if o.files[path] == nil {
		flags := os.O_WRONLY | os.O_CREATE | os.O_APPEND
		if o.options["open-mode"] != "append" {
			flags |= os.O_TRUNC
		}
		if err = os.MkdirAll(filepath.Dir(path), 0o755); err == nil {
			o.files[path], err = os.OpenFile(path, flags, 0o644)
		}
	}
	return o.files[path], err
}

var (
	filenameSymbol  = regexp.MustCompile(`%\d?[%AaJjNnstux]`)
	symbolTemplates = map[byte]string{
		'%': "%", 'A': "$SLURM_ARRAY_JOB_ID", 'a': "$SLURM_ARRAY_TASK_ID", 'J': "$SLURM_JOB_ID.$SLURM_STEP_ID",
		'j': "$SLURM_JOB_ID", 'N': "$SLURMD_NODENAME", 'n': "$SLURM_NODEID", 's': "$SLURM_STEP_ID",
		't': "$SLURM_PROCID", 'u': "$USER", 'x': "$SLURM_JOB_NAME",
	}
)

// expandFilename replaces the symbols of a pattern such as %x-%2t.out.
func expandFilename(pattern string, lookUp func(string) string) string {
	return filenameSymbol.ReplaceAllStringFunc(pattern, func(symbol string) string {
		value := os.Expand(symbolTemplates[symbol[len(symbol)-1]], lookUp)
		width, _ := strconv.Atoi(symbol[1 : len(symbol)-1])
		if number, err := strconv.Atoi(value); err == nil && width > 0 {
			return fmt.Sprintf("%0*d", width, number)
		}
		return value
	})
}

const maxPendingBytes = 64 << 10

// lineWriter keeps the lines of different tasks apart. A progress bar's carriage return also ends a line.
type lineWriter struct {
	to        io.Writer
	label     string
	pending   []byte
	isMidLine bool
}

func (w *lineWriter) write(data []byte) {
	for line := range bytes.Lines(data) {
		if !w.isMidLine {
			w.pending = append(w.pending, w.label...)
		}
		w.pending, w.isMidLine = append(w.pending, line...), line[len(line)-1] != '\n'
	}
	if end := bytes.LastIndexAny(w.pending, "\r\n") + 1; end > 0 {
		w.to.Write(w.pending[:end])
		w.pending = append(w.pending[:0], w.pending[end:]...)
	}
	if len(w.pending) > maxPendingBytes {
		w.flush()
	}
}

func (w *lineWriter) flush() {
	w.to.Write(w.pending)
	w.pending = nil
}
