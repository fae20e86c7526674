package store

import (
	"slices"
	"strings"
)

// pinKinds are the first segments of the daemon's pin names. The store keeps a byte counter for each
// combination of them, so that an offer's disk check scans neither pins nor chunks.
var pinKinds = [...]string{"saved/", "given/", "cache/", "spare/"}

// kindSet has a bit for each of pinKinds, and a last one for all other pins.
type kindSet uint8

const otherKinds kindSet = 1 << len(pinKinds)

// usageCounters holds the total size of the chunks that are pinned by exactly each set of kinds.
type usageCounters [2 * otherKinds]int64

func kindOf(pin string) kindSet {
	for at, kind := range pinKinds {
		if strings.HasPrefix(pin, kind) {
			return 1 << at
		}
	}
	return otherKinds
}

// move records that a chunk is now pinned by these kinds. The counter of the empty set is never read.
func (u *usageCounters) move(c *chunk, kinds kindSet) {
	u[c.kinds] -= c.size
	u[kinds] += c.size
	c.kinds = kinds
}

// recount updates the counters after a chunk has lost a pin.
func (u *usageCounters) recount(c *chunk) {
	var kinds kindSet
	for _, p := range c.pins {
		kinds |= kindOf(p.name)
	}
	u.move(c, kinds)
}

// bytesOf answers PinnedBytes, if each prefix is a whole kind.
func (u *usageCounters) bytesOf(prefixes []string, isExclusive bool) (bytes int64, ok bool) {
	var selected kindSet
	for _, prefix := range prefixes {
		if !slices.Contains(pinKinds[:], prefix) {
			return 0, false
		}
		selected |= kindOf(prefix)
	}
	for kinds, size := range u {
		if kindSet(kinds)&selected != 0 && (!isExclusive || kindSet(kinds)&^selected == 0) {
			bytes += size
		}
	}
	return bytes, true
}
