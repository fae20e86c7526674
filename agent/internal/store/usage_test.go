package store

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestCountersAgreeWithAScanOfThePins(t *testing.T) {
	s, random := openStore(t, t.TempDir()), rand.New(rand.NewPCG(1, 2))
	pins := []string{"saved/a", "saved/b", "given/a", "cache/a", "cache/b", "spare/a", "other"}
	for step := range 120 {
		pin, text := pins[random.IntN(len(pins))], strings.Repeat("x", 1<<random.IntN(8))
		switch random.IntN(8) {
		case 0, 1:
			must(t, s.DropPins(pin))
		case 2:
			must(t, s.PrunePin(pin, func(name ChunkID) bool { return name != chunkIDOf(text) }))
		case 3:
			s = reopen(t, s)
		default:
			putChunks(t, s, pin, text)
		}
		for _, kinds := range [][]string{{"saved/"}, {"spare/", "cache/"}, {"spare/", "cache/", "given/"}} {
			for _, isExclusive := range []bool{false, true} {
				counted, ok := s.usage.bytesOf(kinds, isExclusive)
				if scanned := s.PinnedBytes(append(kinds, "none"), isExclusive); !ok || counted != scanned {
					t.Fatalf("step %d, %v: counted %d bytes, and scanned %d", step, kinds, counted, scanned)
				}
			}
		}
	}
}
