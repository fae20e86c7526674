// Package nettest gives each test process its own loopback addresses, so that concurrent test runs can listen
// on the same fixed ports.
package nettest

import (
	"fmt"
	"os"
)

// Address returns one of this process's loopback addresses, whose last byte is number. Two processes share
// addresses only if their PIDs differ by a multiple of 32,768.
func Address(number int32) string {
	id := os.Getpid() % 32768
	return fmt.Sprintf("127.%d.%d.%d", 64+id/256, id%256, number)
}
