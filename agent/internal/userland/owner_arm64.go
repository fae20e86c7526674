package userland

import "syscall"

var ownerCalls = []uint32{
	syscall.SYS_FCHOWN, syscall.SYS_FCHOWNAT,
	syscall.SYS_SETGROUPS, syscall.SYS_SETUID, syscall.SYS_SETGID,
	syscall.SYS_SETREUID, syscall.SYS_SETREGID, syscall.SYS_SETRESUID, syscall.SYS_SETRESGID,
}
