package sealed

import (
	"fmt"
	"testing"
)

func TestAnIndexHasTheKeysOfVolumeFilesThatAreNotExcluded(t *testing.T) {
	output := NewOutput(t.TempDir(), t.TempDir())
	output.Exclude([]string{"/data/scratch"})
	describe := func(found Strays) string { return string(encode(volumePathsOf(found, output.excluded.Load()))) }
	written := StrayGroup{Path: "/data", Files: []string{"/data/part-1", "/data/scratch/a"}, Omitted: StrayIsInVolume}
	got := []string{describe(Strays{}), describe(Strays{VolumeKeys: SmallestKeys(nil)}), describe(Strays{Groups: []StrayGroup{written}})}
	if want := fmt.Sprintf(`[null {"saved":[]} {"unsaved":{"/data":[%d]}}]`, PathKey("/data/part-1")); fmt.Sprint(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
