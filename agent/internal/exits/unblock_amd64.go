package exits

import (
	"math"

	"golang.org/x/sys/unix"
)

const systemCallInstruction, instructionAlignment = "\x0f\x05", 1

func prepareExit(registers *unix.PtraceRegs, exitCode int) {
	registers.Rax, registers.Rdi = unix.SYS_EXIT_GROUP, uint64(exitCode)
	registers.Orig_rax = math.MaxUint64 // Otherwise the kernel would restart the interrupted call.
}
