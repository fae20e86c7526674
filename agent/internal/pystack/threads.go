package pystack

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"runtime"
	"slices"
	"strings"
	"unicode"
)

const (
	maxThreads, maxFrames = 256, 256
	maxSlots              = 512
	maxNameLength         = 256
	maxLineTableBytes     = 1 << 20
	// Linux maps this much of a new process's stack at once.
	nativeStackBytes = 128 << 10
)

var seed = maphash.MakeSeed()

// Frame is one call of a Python function.
type Frame struct {
	File, Function string
	Line           int
	// State is a hash of the frame's instruction, its variables and the positions of its `for` loops. It tells a loop
	// that is at the same line again from a call that has not returned.
	State uint64
}

// Thread is a thread that runs Python code.
type Thread struct {
	// ID is the kernel's id. It is not reliable without glibc, except for the main thread.
	ID int
	// Frames has the innermost call last.
	Frames []Frame
}

// code is what a code object tells about its frames.
type code struct {
	file, name string
	firstLine  int
	lineTable  []byte
	slots      uint64
}

// reader reads one process once. Its caches would be wrong later, because Python reuses addresses.
type reader struct {
	*memory
	layout
	codes     map[uint64]code
	iterators map[uint64]bool // By the address of a type.
}

// Threads returns the process's Python threads, with the main one first.
func (p *Interpreter) Threads() ([]Thread, error) {
	r := reader{openMemory(p.pid), p.layout, map[uint64]code{}, map[uint64]bool{}}
	defer r.close()
	if r.minor >= 13 {
		r.interpreter, r.threads = r.word(p.runtime+r.interpreter), r.word(p.runtime+r.threads)
	}
	var states []uint64
	state := r.word(r.word(p.runtime+r.interpreter) + r.threads)
	for ; state != 0 && len(states) < maxThreads; state = r.word(state + nextThread) {
		states = append(states, state)
	}
	if r.err != nil || state != 0 || len(states) == 0 {
		return nil, cmp.Or(r.err, ErrUnsupported)
	}
	slices.Reverse(states) // The list begins with the newest thread.
	threads := []Thread{{p.pid, r.framesOf(states[0])}}
	if r.err != nil {
		return nil, r.err
	}
	for _, state := range states[1:] {
		r.err = nil
		id := intAt(r.peek(r.word(state+r.pthread)+pthreadID[runtime.GOARCH], 4), 0)
		if frames := r.framesOf(state); r.err == nil && len(frames) > 0 {
			threads = append(threads, Thread{id, frames})
		}
	}
	return threads, nil
}

func (r *reader) framesOf(thread uint64) (frames []Frame) {
	address := r.word(thread + r.frame)
	if r.minor == 11 || r.minor == 12 {
		address = r.word(address + r.cFrame)
	}
	for count := 0; address != 0 && r.err == nil && count < maxFrames; count++ {
		header := r.read(address, r.slots)
		if r.minor < 12 || header[r.owner] < ownedByInterpreter {
			frames = append(frames, r.frameAt(address, header))
		}
		address = wordAt(header, r.back)
	}
	slices.Reverse(frames)
	return frames
}

func (r *reader) frameAt(address uint64, header []byte) Frame {
	codeAddress := untagged(wordAt(header, r.code))
	code := r.codeAt(codeAddress)
	offset := intAt(header, r.instruction)
	if r.minor == 10 {
		offset *= 2
	} else if r.minor > 10 {
		offset = int(wordAt(header, r.instruction) - codeAddress - r.bytecode)
	}
	slots := r.peek(address+r.slots, 8*code.slots)
	state := binary.LittleEndian.AppendUint64(slices.Clone(slots), uint64(offset))
	for i := range code.slots {
		state = append(state, r.positionOf(untagged(wordAt(slots, 8*i)))...)
	}
	return Frame{code.file, code.name, lineAt(r.minor, code.lineTable, code.firstLine, offset), maphash.Bytes(seed, state)}
}

// untagged removes the flags that Python keeps in the low bits of a reference since 3.14.
func untagged(reference uint64) uint64 { return reference &^ 3 }

// positionOf returns the bytes that hold an iterator's position, and nothing for any other object. Other objects may
// be shared with a thread that changes them.
func (r *reader) positionOf(object uint64) []byte {
	if object == 0 {
		return nil
	}
	data := r.peek(object, objectBody+16)
	kind := wordAt(data, objectType)
	if _, isKnown := r.iterators[kind]; !isKnown {
		name, _, _ := bytes.Cut(r.peek(wordAt(r.peek(kind+typeName, 8), 0), 32), []byte{0})
		r.iterators[kind] = bytes.HasSuffix(name, []byte("_iterator")) || string(name) == "enumerate" || string(name) == "itertools.count"
	}
	if !r.iterators[kind] {
		return nil
	}
	return data[objectBody:]
}

func (r *reader) codeAt(address uint64) code {
	if known, isKnown := r.codes[address]; isKnown {
		return known
	}
	data := r.read(address, r.lineTable+8)
	table := wordAt(data, r.lineTable)
	found := code{
		file: r.stringAt(wordAt(data, r.file)), name: r.stringAt(wordAt(data, r.name)), firstLine: intAt(data, r.firstLine),
		lineTable: r.read(table+bytesData, min(r.word(table+objectBody), maxLineTableBytes)),
		slots:     min(uint64(intAt(data, r.locals)+intAt(data, r.stackSize)), maxSlots),
	}
	if r.err == nil {
		r.codes[address] = found
	}
	return found
}

// stringAt returns the end of a str, with `?` for what a terminal should not print.
func (r *reader) stringAt(address uint64) string {
	header := r.read(address, stringState+1)
	length, width, start := wordAt(header, objectBody), uint64(header[stringState]>>2&7), r.unicode
	if isASCII := header[stringState]>>6&1 == 1; isASCII {
		start = r.ascii
	}
	if width != 1 && width != 2 && width != 4 {
		r.err = cmp.Or(r.err, ErrUnsupported)
		return ""
	}
	kept := min(length, maxNameLength)
	var text strings.Builder
	for unit := range slices.Chunk(r.read(address+start+(length-kept)*width, kept*width), int(width)) {
		var padded [4]byte
		copy(padded[:], unit)
		if next := rune(intAt(padded[:], 0)); unicode.IsPrint(next) && next <= 0xffff {
			text.WriteRune(next)
		} else {
			text.WriteByte('?')
		}
	}
	return text.String()
}

// NativeState returns a hash of the main thread's native stack. A computation changes it, whereas a loop that only
// spins on a flag does not.
func (p *Interpreter) NativeState() uint64 {
	m := openMemory(p.pid)
	defer m.close()
	return maphash.Bytes(seed, m.peek(p.stackEnd-nativeStackBytes, nativeStackBytes))
}
