package container

import (
	"errors"
	"net"
	"os"
	"syscall"
)

// maxSentFiles is how many files one message can have.
const maxSentFiles = 3

// sendFiles sends copies of open files to the other side of a unix socket.
func sendFiles(conn *net.UnixConn, files ...*os.File) error {
	numbers := make([]int, len(files))
	for at, file := range files {
		open, err := file.SyscallConn()
		if err != nil {
			return err
		}
		open.Control(func(number uintptr) { numbers[at] = int(number) })
	}
	_, _, err := conn.WriteMsgUnix([]byte{0}, syscall.UnixRights(numbers...), nil)
	return err
}

// receiveFiles waits for files. It fails once the other side has ended.
func receiveFiles(conn *net.UnixConn) ([]*os.File, error) {
	rights := make([]byte, syscall.CmsgSpace(maxSentFiles*4))
	_, length, _, _, err := conn.ReadMsgUnix(make([]byte, 1), rights)
	if err != nil {
		return nil, err
	}
	messages, err := syscall.ParseSocketControlMessage(rights[:length])
	if err != nil || len(messages) != 1 {
		return nil, errors.Join(errors.New("a message came without files"), err)
	}
	numbers, err := syscall.ParseUnixRights(&messages[0])
	files := make([]*os.File, len(numbers))
	for at, number := range numbers {
		files[at] = os.NewFile(uintptr(number), "received")
	}
	return files, err
}

func closeAll(files ...*os.File) {
	for _, file := range files {
		file.Close()
	}
}
