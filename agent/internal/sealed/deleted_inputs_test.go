package sealed

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestAnErrorNamesDeletedInputsInManyWays(t *testing.T) {
	deleted := []string{"data.tar", "my data.zip", "raw", "sub/a-1.gz", "sub/a-2.gz"}
	for line, wanted := range map[string]string{
		"tar: data.tar: Cannot open":                  "data.tar",
		"No such file or directory: '/input/raw/a.x'": "raw",
		"mv: cannot stat ‘./raw/’":                    "raw",
		"cannot find or open my data.zip, or others.": "my data.zip",
		"gzip: a-1.gz: No such file":                  "sub/a-1.gz sub/a-2.gz",
		"cannot open ../data.tar.":                    "data.tar",
		"rm: cannot remove 'sub/*.gz'":                "sub/a-1.gz sub/a-2.gz",
		"*** metadata.tar, /usr/raw/x not found ***":  "",
	} {
		if got := strings.Join(namedIn(line, "/input", deleted), " "); got != wanted {
			t.Errorf("%s: got %q", line, got)
		}
	}
}

func TestADeletedFileOfTheSetupComesBackWhileItFitsIntoTheStorage(t *testing.T) {
	const size = 1000
	for room, held := range map[int64]int64{size: size, size - 1: 0} {
		folder := NewFolder(t.TempDir(), false)
		root, err := os.OpenRoot(t.TempDir())
		must(t, err)
		defer root.Close()
		must(t, root.WriteFile("made.tar", make([]byte, size), 0o644))
		files := holdSetupFiles(root, []string{"made.tar"}, time.Time{})
		folder.Restorer.deletedInputs.ofSetup = files
		must(t, root.Remove("made.tar"))
		got := folder.Restorer.HoldSetupFilesWithin(room)
		must(t, files.bringBack(root, map[string]bool{"made.tar": true}))
		if content, _ := root.ReadFile("made.tar"); got != held || int64(len(content)) != held {
			t.Errorf("with room for %d bytes, %d were held and %d came back", room, got, len(content))
		}
	}
}
