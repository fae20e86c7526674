package sealed

import (
	"strings"
	"testing"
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
