package pystack

// layout has the offsets of the fields that a stack is read from, in one minor version of CPython. They are the same
// on amd64 and arm64. To add a version, print them with offsetof from its headers.
type layout struct {
	minor int
	// interpreter is in _PyRuntimeState, and threads in PyInterpreterState. From 3.13 on, both are positions in
	// _Py_DebugOffsets instead, because patch releases move these fields.
	interpreter, threads uint64
	// These are in PyThreadState. Before 3.13, frame may lead to a _PyCFrame, which has the frame at cFrame.
	pthread, frame, cFrame uint64
	// These are in a frame. slots is where its variables begin, followed by its value stack.
	back, code, instruction, owner, slots uint64
	// These are in PyCodeObject.
	locals, stackSize, file, name, firstLine, lineTable, bytecode uint64
	// The sizes of PyASCIIObject and PyCompactUnicodeObject.
	ascii, unicode uint64
}

// These offsets are the same in all versions.
const (
	nextThread   = 8
	objectType   = 8
	objectBody   = 16
	typeName     = 24
	bytesData    = 32
	stringState  = 32
	freeThreaded = 16 // In _Py_DebugOffsets.
)

// ownedByInterpreter is the lowest owner of the frames that stand for calls from C.
const ownedByInterpreter = 3

var layouts = map[int]layout{
	8:  beforeInlinedFrames(8, 104, 360),
	9:  beforeInlinedFrames(9, 104, 360),
	10: beforeInlinedFrames(10, 96, 352),
	11: {
		minor: 11, interpreter: 48, threads: 16, pthread: 152, frame: 56, cFrame: 8,
		back: 48, code: 32, instruction: 56, owner: 69, slots: 72,
		locals: 76, stackSize: 68, file: 112, name: 120, firstLine: 72, lineTable: 136, bytecode: 184, ascii: 48, unicode: 72,
	},
	12: {
		minor: 12, interpreter: 48, threads: 72, pthread: 136, frame: 56, cFrame: 0,
		back: 8, code: 0, instruction: 56, owner: 70, slots: 72,
		locals: 72, stackSize: 64, file: 112, name: 120, firstLine: 68, lineTable: 136, bytecode: 192, ascii: 40, unicode: 56,
	},
	13: {
		minor: 13, interpreter: 40, threads: 72, pthread: 152, frame: 72,
		back: 8, code: 0, instruction: 56, owner: 70, slots: 72,
		locals: 72, stackSize: 64, file: 112, name: 120, firstLine: 68, lineTable: 136, bytecode: 200, ascii: 40, unicode: 56,
	},
	14: {
		minor: 14, interpreter: 40, threads: 72, pthread: 152, frame: 72,
		back: 8, code: 0, instruction: 56, owner: 74, slots: 80,
		locals: 72, stackSize: 64, file: 112, name: 120, firstLine: 68, lineTable: 136, bytecode: 208, ascii: 40, unicode: 56,
	},
	15: {
		minor: 15, interpreter: 40, threads: 72, pthread: 176, frame: 72,
		back: 8, code: 0, instruction: 56, owner: 74, slots: 80,
		locals: 72, stackSize: 64, file: 112, name: 120, firstLine: 68, lineTable: 136, bytecode: 208, ascii: 40, unicode: 56,
	},
}

func beforeInlinedFrames(minor int, instruction, slots uint64) layout {
	return layout{
		minor: minor, interpreter: 40, threads: 8, pthread: 176, frame: 24,
		back: 24, code: 32, instruction: instruction, slots: slots,
		locals: 28, stackSize: 32, file: 104, name: 112, firstLine: 40, lineTable: 120, ascii: 48, unicode: 72,
	}
}

// pthreadID is where glibc keeps a thread's kernel id in its pthread structure.
var pthreadID = map[string]uint64{"amd64": 0x2d0, "arm64": 0xd0}
