// Package pystack reads the stacks of a CPython process from its memory. The process runs no code of ours and is
// neither signalled nor stopped, so this cannot disturb it, and works even if it is stopped or deadlocked with the GIL
// held. The memory changes meanwhile, so any read may be torn: all sizes are bounded, and an error only fails one call.
package pystack

import (
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// ErrUnsupported means that a process has no interpreter that this package can read.
var ErrUnsupported = errors.New("no supported Python")

var versionPattern = regexp.MustCompile(`python3\.(\d+)`)

// Interpreter is the CPython of one process.
type Interpreter struct {
	pid     int
	runtime uint64 // The address of _PyRuntime.
	layout  layout
	// stackEnd is the highest address of the main thread's native stack.
	stackEnd uint64
}

// Find looks for CPython in a process's executable and in its libpython.
func Find(pid int) (*Interpreter, error) {
	folder := "/proc/" + strconv.Itoa(pid)
	maps, err := os.ReadFile(folder + "/maps")
	if err != nil {
		return nil, err
	}
	executable, _ := os.Readlink(folder + "/exe")
	found := &Interpreter{pid: pid}
	for line := range strings.Lines(string(maps)) {
		fields := strings.Fields(line)
		if len(fields) < 6 {
			continue
		}
		var start, end uint64
		_, _ = fmt.Sscanf(fields[0], "%x-%x", &start, &end)
		path := strings.Join(fields[5:], " ")
		switch {
		case path == "[stack]":
			found.stackEnd = end
		case found.runtime != 0 || strings.Trim(fields[2], "0") != "":
		case path == executable:
			found.locate(folder+"/exe", path, start)
		case strings.HasPrefix(filepath.Base(path), "libpython3"):
			found.locate(folder+"/root"+path, path, start)
		}
	}
	if found.runtime == 0 {
		return nil, ErrUnsupported
	}
	return found, nil
}

// locate sets the runtime and the layout if the ELF file, which is mapped at start, has a supported interpreter.
func (p *Interpreter) locate(path, name string, start uint64) {
	defer func() { _ = recover() }() // Package elf may panic on a damaged file.
	file, err := elf.Open(path)
	if err != nil {
		return
	}
	defer file.Close()
	for _, segment := range file.Progs {
		if segment.Type == elf.PT_LOAD {
			start -= segment.Vaddr - segment.Off
			break
		}
	}
	addresses := map[string]uint64{}
	symbols, _ := file.DynamicSymbols()
	for _, symbol := range symbols {
		if symbol.Section != elf.SHN_UNDEF && (symbol.Name == "_PyRuntime" || symbol.Name == "Py_Version") {
			addresses[symbol.Name] = start + symbol.Value
		}
	}
	if addresses["_PyRuntime"] == 0 {
		return
	}
	m := openMemory(p.pid)
	defer m.close()
	minor := 0
	if address := addresses["Py_Version"]; address != 0 {
		minor = int(m.word(address) >> 16 & 0xff)
	} else if match := versionPattern.FindStringSubmatch(name); match != nil {
		minor, _ = strconv.Atoi(match[1])
	}
	layout, isKnown := layouts[minor]
	if isKnown && (minor < 13 || m.word(addresses["_PyRuntime"]+freeThreaded) == 0) && m.err == nil {
		p.runtime, p.layout = addresses["_PyRuntime"], layout
	}
}

// memory reads a process's memory. After an error, it returns zeros.
type memory struct {
	source *os.File
	err    error
}

func openMemory(pid int) *memory {
	file, err := os.Open("/proc/" + strconv.Itoa(pid) + "/mem")
	return &memory{file, err}
}

func (m *memory) close() { m.source.Close() }

func (m *memory) read(address, length uint64) []byte {
	data := make([]byte, length)
	if m.err == nil {
		_, m.err = m.source.ReadAt(data, int64(address))
	}
	return data
}

// peek is read for an address that need not be valid.
func (m *memory) peek(address, length uint64) []byte {
	data := make([]byte, length)
	_, _ = m.source.ReadAt(data, int64(address))
	return data
}

func (m *memory) word(address uint64) uint64 { return wordAt(m.read(address, 8), 0) }

func wordAt(data []byte, offset uint64) uint64 { return binary.LittleEndian.Uint64(data[offset:]) }

func intAt(data []byte, offset uint64) int {
	return int(int32(binary.LittleEndian.Uint32(data[offset:])))
}

// ReadWord returns eight bytes of the process's memory, or 0.
func (p *Interpreter) ReadWord(address uint64) uint64 {
	m := openMemory(p.pid)
	defer m.close()
	return m.word(address)
}
