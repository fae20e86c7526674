package container

import (
	"os"
	"path/filepath"
	"testing"
)

func TestMemoryKillsAreCountedInBothVersionsOfControlGroups(t *testing.T) {
	for version, text := range map[string]string{
		"1": "oom_kill_disable 0\nunder_oom 0\noom_kill 2\n",
		"2": "low 0\nhigh 0\nmax 7\noom 3\noom_kill 2\noom_group_kill 1\n",
	} {
		path := filepath.Join(t.TempDir(), version)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		file, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if kills := (&Container{memory: file}).MemoryKills(); kills != 2 {
			t.Errorf("version %s: got %d, wanted 2", version, kills)
		}
	}
}
