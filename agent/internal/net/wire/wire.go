// Package wire joins two network namespaces by a slow line, as between two continents. It needs root.
package wire

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

const (
	packetSize = 2048
	queueDelay = 100 * time.Millisecond // Packets that would wait longer in a queue are lost, as in a router.
)

var devices atomic.Int32

// Wire is the line.
type Wire struct {
	Cut            atomic.Bool // All packets are lost.
	BytesPerSecond float64
	Delay          time.Duration // One way.
}

// Connect puts an end of the wire into each namespace: 203.0.113.1 and 203.0.113.2.
func (w *Wire) Connect(spaces [2]string) (close func(), err error) {
	var ends [2]*os.File
	close = func() {
		for _, end := range ends {
			end.Close()
		}
	}
	for at, space := range spaces {
		if ends[at], err = open(space, fmt.Sprintf("203.0.113.%d/24", at+1)); err != nil {
			close()
			return nil, err
		}
	}
	go w.carry(ends[0], ends[1])
	go w.carry(ends[1], ends[0])
	return close, nil
}

// open makes a network device, moves it into the namespace, and returns its file.
func open(space, address string) (*os.File, error) {
	name := fmt.Sprintf("dk%d-%d", os.Getpid(), devices.Add(1))
	number, err := syscall.Open("/dev/net/tun", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	request := struct {
		name  [16]byte
		flags uint16
		_     [22]byte
	}{flags: syscall.IFF_TUN | syscall.IFF_NO_PI}
	copy(request.name[:], name)
	if _, _, failure := syscall.Syscall(syscall.SYS_IOCTL, uintptr(number), syscall.TUNSETIFF, uintptr(unsafe.Pointer(&request))); failure != 0 {
		syscall.Close(number)
		return nil, failure
	}
	if err := syscall.SetNonblock(number, true); err != nil {
		syscall.Close(number)
		return nil, err
	}
	end := os.NewFile(uintptr(number), name)
	script := strings.NewReplacer("NAME", name, "SPACE", space, "ADDRESS", address).Replace(
		`ip link set NAME netns SPACE; ip -n SPACE addr add ADDRESS dev NAME; ip -n SPACE link set NAME up`)
	if text, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		end.Close()
		return nil, fmt.Errorf("%w: %s", err, text)
	}
	return end, nil
}

// carry moves packets in one direction.
func (w *Wire) carry(from, to *os.File) {
	type packet struct {
		bytes []byte
		at    time.Time
	}
	flight := make(chan packet, 1<<16)
	defer close(flight)
	go func() {
		for next := range flight {
			time.Sleep(time.Until(next.at))
			to.Write(next.bytes)
		}
	}()
	for free := time.Now(); ; { // free: when the line has sent what is in its queue.
		bytes := make([]byte, packetSize)
		length, err := from.Read(bytes)
		if err != nil {
			return
		}
		now := time.Now()
		if free.Before(now) {
			free = now
		}
		if w.Cut.Load() || free.Sub(now) > queueDelay {
			continue
		}
		free = free.Add(time.Duration(float64(length) / w.BytesPerSecond * float64(time.Second)))
		select {
		case flight <- packet{bytes[:length], free.Add(w.Delay)}:
		default:
		}
	}
}
