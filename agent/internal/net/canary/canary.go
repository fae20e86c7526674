// Package canary tests whether a pod's network policy is in force.
//
// A canary is a listener in another pod on the same machine. The policy should block connections to the
// canary, so the worker tries to open one. A dead listener looks just like a blocked one, so the canary's own
// pod then confirms that the canary is listening.
package canary

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Many network plugins drop forbidden packets silently. Within one machine, the kernel completes a TCP
// handshake in microseconds, so even a short timeout indicates a filter. The second attempt covers a lost
// packet.
const (
	connectTimeout  = 50 * time.Millisecond
	connectAttempts = 2
)

// filterErrors are the connection errors that a packet filter can cause. Other errors, such as "too many open
// files", say nothing about the network policy.
var filterErrors = []error{unix.ECONNREFUSED, unix.EHOSTUNREACH, unix.ENETUNREACH, unix.EACCES, unix.EPERM}

// CanReach reports whether a connection to one of the addresses succeeds. Each is IP:PORT.
//
// It waits, and then asks the kernel whether each socket is connected. net.DialTimeout would be unreliable: a
// CPU-starved process could time out after a successful handshake, and report an open network as blocked.
func CanReach(addresses []string) (bool, error) {
	if len(addresses) == 0 {
		return false, errors.New("the canary has no address")
	}
	var sockets []int
	defer func() {
		for _, socket := range sockets {
			unix.Close(socket)
		}
	}()
	for range connectAttempts {
		for _, address := range addresses {
			socket, err := beginConnect(address)
			if err != nil {
				return false, fmt.Errorf("cannot test %s: %w", address, err)
			}
			sockets = append(sockets, socket)
		}
		deadline := time.Now().Add(connectTimeout)
		for _, socket := range sockets {
			if err := awaitHandshake(socket, deadline); err != nil {
				return false, err
			}
		}
		if slices.ContainsFunc(sockets, isConnected) {
			return true, nil
		}
	}
	return false, nil
}

// beginConnect starts a non-blocking TCP connection, and returns its socket.
func beginConnect(address string) (int, error) {
	target, err := netip.ParseAddrPort(address)
	if err != nil {
		return 0, err
	}
	family := unix.AF_INET6
	peer := unix.Sockaddr(&unix.SockaddrInet6{Addr: target.Addr().As16(), Port: int(target.Port())})
	if target.Addr().Is4() {
		family = unix.AF_INET
		peer = &unix.SockaddrInet4{Addr: target.Addr().As4(), Port: int(target.Port())}
	}
	socket, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	if err := unix.Connect(socket, peer); err != nil && err != unix.EINPROGRESS && !slices.Contains(filterErrors, err) {
		unix.Close(socket)
		return 0, err
	}
	return socket, nil
}

// awaitHandshake returns when the connection is accepted or refused, or at the deadline.
func awaitHandshake(socket int, deadline time.Time) error {
	for {
		timeout := max(0, time.Until(deadline).Milliseconds())
		if _, err := unix.Poll([]unix.PollFd{{Fd: int32(socket), Events: unix.POLLOUT}}, int(timeout)); err != unix.EINTR {
			return err
		}
	}
}

func isConnected(socket int) bool {
	_, err := unix.Getpeername(socket)
	return err == nil
}

// Main runs in the canary's pod. It answers each line on stdin with whether all of the addresses accept
// connections.
func Main(addresses []string) error { return answerListeningChecks(addresses, os.Stdin, os.Stdout) }

func answerListeningChecks(addresses []string, questions io.Reader, answers io.Writer) error {
	lines := bufio.NewScanner(questions)
	for lines.Scan() {
		isListening := len(addresses) > 0
		for _, address := range addresses {
			isReached, err := CanReach([]string{address})
			if err != nil {
				return err
			}
			isListening = isListening && isReached
		}
		if _, err := fmt.Fprintln(answers, isListening); err != nil {
			return err
		}
	}
	return lines.Err()
}
