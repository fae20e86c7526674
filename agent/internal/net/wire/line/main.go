// Command line keeps a long line between two network namespaces until it is ended:
//
//	line --mbit 100 --delay 25ms ONE TWO
//
// It prints "ready" when the line is there.
package main

import (
	"flag"
	"fmt"
	"log"
	"time"

	"dekuper.io/agent/internal/net/wire"
)

func main() {
	mbit := flag.Float64("mbit", 100, "rate of each direction in Mbit/s")
	delay := flag.Duration("delay", 25*time.Millisecond, "time of one direction")
	flag.Parse()
	if flag.NArg() != 2 {
		log.Fatal("name two network namespaces")
	}
	line := wire.Wire{BytesPerSecond: *mbit * 1e6 / 8, Delay: *delay}
	if _, err := line.Connect([2]string{flag.Arg(0), flag.Arg(1)}); err != nil {
		log.Fatal(err)
	}
	fmt.Println("ready")
	select {}
}
