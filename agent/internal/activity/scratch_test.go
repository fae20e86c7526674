package activity

import (
	"os"
	"strings"
	"testing"
)

func TestAnUnfinishedDownloadDoesNotSpoilASaveOnSigterm(t *testing.T) {
	for _, folder := range []string{"home", "tmp"} {
		s := newFakeScript(t)
		s.Checkpoint, s.Home, s.Temporary = s.dir+"/checkpoint", s.dir+"/home", s.dir+"/tmp"
		for _, path := range []string{s.Checkpoint, s.Home, s.Temporary} {
			if err := os.Mkdir(path, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		download := s.create(folder+"/data.zip", truncatedZip+strings.Repeat("x", largeFileBytes))
		s.expectPhase("while it could be a save", Saving, nil)
		s.recordSigterm(s.now)
		download.Close()
		s.recordClose(download.Name(), s.now)
		s.advanceClock(1)
		s.save("checkpoint/state", "last", 0)
		s.expectPhase(folder, Finished, &CommandExit{})
	}
}
