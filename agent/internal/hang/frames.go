package hang

import (
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"dekuper.io/agent/internal/pystack"
)

// This file tells from a thread's frames whose code it is in, and what it waits for.

var (
	standardPattern = regexp.MustCompile(`^<frozen |/lib(64)?/python3\.\d+/|/python-hooks/`)
	// A file without an extension is the launcher of an installed command, such as torchrun.
	libraryPattern  = regexp.MustCompile(`-packages/|/python/dekuper/|/bin/[^./]+$`)
	socketPattern   = regexp.MustCompile(`/(socket|ssl)\.py$`)
	serverPattern   = regexp.MustCompile(`/(socketserver\.py|asyncio/\w+\.py)$`)
	debuggerPattern = regexp.MustCompile(`/python3\.\d+/(bdb|code)\.py$|/(debugpy|pydevd|IPython/terminal)\b`)
)

func isStandard(frame pystack.Frame) bool {
	return standardPattern.MatchString(frame.File) && !isPackaged(frame)
}

func isLibrary(frame pystack.Frame) bool { return libraryPattern.MatchString(frame.File) }

func isPackaged(frame pystack.Frame) bool { return strings.Contains(frame.File, "-packages/") }

func isInTorch(frame pystack.Frame) bool { return strings.Contains(frame.File, "/torch/") }

func isOwn(frame pystack.Frame) bool { return !isStandard(frame) && !isLibrary(frame) }

func matches(pattern *regexp.Regexp) func(pystack.Frame) bool {
	return func(frame pystack.Frame) bool { return pattern.MatchString(frame.File) }
}

// calls returns the thread's frames without those that a child of multiprocessing has inherited from its parent.
func (t thread) calls() []pystack.Frame {
	for i, frame := range slices.Backward(t.Frames) {
		if frame.Function == "_bootstrap" && strings.HasSuffix(frame.File, "/multiprocessing/process.py") {
			return t.Frames[i:]
		}
	}
	return t.Frames
}

// innermost returns the innermost frame outside the standard library, and the frames within it.
func (t thread) innermost() (caller pystack.Frame, standard []pystack.Frame) {
	for i, frame := range slices.Backward(t.Frames) {
		if !isStandard(frame) {
			return frame, t.Frames[i+1:]
		}
	}
	return pystack.Frame{File: "<frozen runpy>"}, t.Frames
}

func (t thread) waitsIn(pattern *regexp.Regexp) bool {
	_, standard := t.innermost()
	return t.state == 'S' && slices.ContainsFunc(standard, matches(pattern))
}

// isDozing reports whether the thread sleeps, or waits for another thread or process. Such a wait is never one for a
// GPU, so a loop around it may be polling.
func (t thread) isDozing() bool {
	_, standard := t.innermost()
	return t.state == 'S' && (t.sleepsFor > 0 || len(standard) > 0 && !t.waitsIn(socketPattern))
}

// isServing reports whether the thread waits for requests. Python's own processes accept connections to pass files.
func (t thread) isServing() bool {
	_, standard := t.innermost()
	isInternal := slices.ContainsFunc(standard, func(frame pystack.Frame) bool { return strings.Contains(frame.File, "/multiprocessing/") })
	return !isInternal && (t.waitsIn(serverPattern) || t.call == unix.SYS_ACCEPT || t.call == unix.SYS_ACCEPT4)
}

// isJoiningThreads reports whether Python's exit waits for the threads that are no daemons.
func (t thread) isJoiningThreads() bool {
	return slices.ContainsFunc(t.Frames, func(frame pystack.Frame) bool {
		return frame.Function == "_shutdown" && strings.HasSuffix(frame.File, "/threading.py")
	})
}

// isDebugged reports whether the thread waits for a person. State `t` is a stop by a native debugger.
func (t thread) isDebugged() bool {
	return t.state == 't' || slices.ContainsFunc(t.Frames, matches(debuggerPattern))
}
