// Package nettest lets tests listen on the product's fixed ports while other runs of them do the same.
package nettest

import (
	"fmt"
	"os"
)

// Address returns this process's loopback address with that number, from 1 to 255.
// Processes share addresses only if their ids differ by a multiple of 32,768.
func Address(number int32) string {
	id := os.Getpid() % 32768
	return fmt.Sprintf("127.%d.%d.%d", 64+id/256, id%256, number)
}
