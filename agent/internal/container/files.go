package container

import (
	"errors"
	"net"
	"os"
	"syscall"
)

// sendFiles sends copies of two open files to the other side of a unix socket.
func sendFiles(conn *net.UnixConn, first, second *os.File) error {
	var numbers [2]int
	for at, file := range []*os.File{first, second} {
		open, err := file.SyscallConn()
		if err != nil {
			return err
		}
		open.Control(func(number uintptr) { numbers[at] = int(number) })
	}
	_, _, err := conn.WriteMsgUnix([]byte{0}, syscall.UnixRights(numbers[:]...), nil)
	return err
}

// receiveFiles waits for files. It fails once the other side has ended.
func receiveFiles(conn *net.UnixConn) ([]*os.File, error) {
	rights := make([]byte, syscall.CmsgSpace(2*4))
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
