package serve

import (
	"strings"
	"testing"

	"dekuper.io/agent/internal/sealed"
)

func TestTheLogNamesOmittedShardsAndTheRemedy(t *testing.T) {
	for want, restored := range map[string]sealed.Restored{
		`"a\n0". If it needs them, resume without`: {Omitted: []string{"a\n0"}},
		`"a0" and 1 more. They are still saved.`:   {Omitted: []string{"a0", "a2"}, NoRoomFor: 9 << 30},
		`does not apply to "s/*.distcp"`:           {KeptWhole: "s/*.distcp"},
	} {
		if got := shardNotices(restored); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("got %q, wanted %q", got, want)
		}
	}
	if got := shardNotices(sealed.Restored{NoRoomFor: 9 << 30}); got != nil {
		t.Errorf("got %q although nothing was omitted", got)
	}
}
