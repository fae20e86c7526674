// Command internet connects a provider's pods to other networks. README.md says what its subcommands do.
package main

import (
	"errors"
	"fmt"
	"os"

	"dekuper.io/agent/internal/net/canary"
	"dekuper.io/agent/internal/net/door"
	"dekuper.io/agent/internal/net/gateway"
	"dekuper.io/agent/internal/net/mesh"
	"dekuper.io/agent/internal/net/probe"
	"dekuper.io/agent/internal/store"
)

var programs = map[string]func(words []string) error{
	"canary":  canary.Main,
	"door":    door.Main,
	"gateway": gateway.Run,
	"probe":   probe.Run,
	"store":   store.Main,
}

func main() {
	mesh.RelaxTimers()
	err := errors.New("usage: internet gateway NAME... | probe TRY... | canary ADDRESS... | door --listen ADDRESS | store FOLDER MIN_FREE_BYTES")
	if len(os.Args) > 1 && programs[os.Args[1]] != nil {
		err = programs[os.Args[1]](os.Args[2:])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "dekuper:", err)
		os.Exit(1)
	}
}
