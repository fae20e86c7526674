package door

import (
	"fmt"
	"slices"
)

// features names what this release can do, for its daemon and for other doors. A name never changes its meaning.
var features = []string{"pipe", "control", "measure"}

// feature returns the feature that serves a connection.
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

// requireFeatures refuses a connection of a newer door, which would otherwise be taken for a pipe.
func requireFeatures(needs []string) error {
	for _, name := range needs {
		if !slices.Contains(features, name) {
			return fmt.Errorf("its provider must upgrade: it does not support %.40q", name)
		}
	}
	return nil
}
