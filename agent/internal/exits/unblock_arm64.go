package exits

import "golang.org/x/sys/unix"

const systemCallInstruction, instructionAlignment = "\x01\x00\x00\xd4", 4

func prepareExit(registers *unix.PtraceRegs, exitCode int) {
	registers.Regs[8], registers.Regs[0] = unix.SYS_EXIT_GROUP, uint64(exitCode)
}
