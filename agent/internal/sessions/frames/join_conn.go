package frames

import (
	"io"
	"net"
)

// JoinConn passes the caller's frames on to a TCP connection, and answers with what comes back. Each side can close its direction
// alone, with an empty frame. An error means that one side broke off.
func JoinConn(caller io.Reader, answer io.Writer, conn *net.TCPConn) error {
	sent := make(chan error, 1)
	go func() { sent <- passOn(caller, conn) }()
	answers := &Writer{Out: answer}
	stdout := answers.Stream(Stdout)
	if _, err := io.Copy(stdout, conn); err != nil {
		return err
	}
	stdout.Write(nil)
	if err := <-sent; err != nil { // The program has closed its half only.
		return err
	}
	return answers.End(0)
}

// passOn forwards the caller's data until the caller closes its direction.
func passOn(caller io.Reader, conn *net.TCPConn) error {
	for {
		_, text, err := Read(caller)
		if err != nil {
			conn.Close()
			return err
		}
		if len(text) == 0 {
			return conn.CloseWrite()
		}
		if _, err := conn.Write(text); err != nil {
			return err
		}
	}
}
