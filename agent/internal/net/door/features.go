package door

import (
	"fmt"
	"slices"
)

// features lists the capabilities that this mesh relay announces to its daemon and to other relays. Each name
// must mean the same in every release.
var features = []string{"pipe", "control", "measure", "local"}

// feature returns the name of the capability that the connection's hello message asks for.
func (h hello) feature() string {
	switch {
	case h.Measure:
		return "measure"
	case h.Control:
		return "control"
	default:
		return "pipe"
	}
}

// requireFeatures returns an error if a newer relay needs a capability that this relay lacks. Without this
// check, the newer relay's connection would be mistaken for an ordinary data pipe.
func requireFeatures(needs []string) error {
	for _, name := range needs {
		if !slices.Contains(features, name) {
			return fmt.Errorf("its provider must upgrade: it does not support %.40q", name)
		}
	}
	return nil
}
