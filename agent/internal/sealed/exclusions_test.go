package sealed

import (
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

func TestExclusionsAgreeWithGit(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	files := strings.Fields("A.TMP [!a] a.tmp a/a/b/c a/b/data/x a/data b.tmp data/keep data/sub/a.tmp data/x1")
	b := newBox(t)
	for _, name := range files {
		b.write(name, "x")
	}
	git := func(args ...string) []string {
		out, err := exec.Command("git", append([]string{"-C", b.dir}, args...)...).Output()
		must(t, err)
		return strings.Fields(string(out))
	}
	git("init", "--quiet")
	for _, line := range []string{
		"data", "data/", "/data", "a/data", "*.tmp", "/*.tmp", "*.tmp !b.tmp", "!b.tmp *.tmp", "data !data/keep",
		"data/* !data/keep", "data/** !data/keep", "a/data/**", "**/data/x", "a/**/b", "**/a/**/c", "**", "*/", "x?",
		"[!a].tmp", "[a-b].tmp", `\[!a]`, "* !*/ !*.tmp", "da**", "data/**/",
	} {
		patterns, args := strings.Fields(line), []string{"ls-files", "--others"}
		for _, pattern := range patterns {
			args = append(args, "--exclude", pattern)
		}
		excluded := &exclusions{inDir: parseExcludeRules(patterns)}
		got := slices.DeleteFunc(slices.Clone(files), func(file string) bool {
			for name := file; name != "."; name = path.Dir(name) {
				if excluded.has(location{path: name}, name != file) {
					return true
				}
			}
			return false
		})
		if want := git(args...); !slices.Equal(got, want) {
			t.Errorf("%s keeps %v, and git keeps %v", line, got, want)
		}
	}
}
