package task

import "testing"

func TestEndReason(t *testing.T) {
	for _, wanted := range []struct {
		title, reason string
		code          int
		gone          bool
		told          string
		kills         int
	}{
		{"the command ended by itself", exited, 137, false, "", 0},
		{"the kernel killed it for its memory", outOfMemory, 137, false, "", 1},
		{"the kernel killed the whole container for its memory", outOfMemory, 137, true, "", 3},
		{"a process of it was killed for its memory, and it went on", exited, 0, false, "", 1},
		{"its container was killed", killed, 137, true, "", 0},
		{"it ignored the time limit", TimeLimit, 137, false, TimeLimit, 0},
	} {
		if got := endReason(wanted.code, wanted.gone, wanted.told, wanted.kills); got != wanted.reason {
			t.Errorf("%s: got %s, wanted %s", wanted.title, got, wanted.reason)
		}
	}
}
