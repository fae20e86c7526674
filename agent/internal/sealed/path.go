package sealed

import (
	"io/fs"
	"path"
	"path/filepath"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	maxPathBytes   = 1024
	maxTargetBytes = 4096
)

// allowedPath tells whether a tree may contain the path. packages/protocol/src/sealed/path.ts has the same rule.
func allowedPath(name string) bool {
	odd := func(r rune) bool { return unicode.IsControl(r) || r == utf8.RuneError }
	return len(name) <= maxPathBytes && name != "." && fs.ValidPath(name) && !strings.ContainsFunc(name, odd)
}

// staysInside tells whether a symbolic link leads to a place in its own tree. `..` may only stand at the target's beginning:
// after a name, which can be a link itself, it could lead anywhere.
func staysInside(link, target string) bool {
	if target == "" || len(target) > maxTargetBytes || !utf8.ValidString(target) || path.IsAbs(target) {
		return false
	}
	depth, named := strings.Count(link, "/"), false
	for name := range strings.SplitSeq(target, "/") {
		switch name {
		case "", ".":
		case "..":
			if depth--; named || depth < 0 {
				return false
			}
		default:
			named = true
		}
	}
	return true
}

// relativeTarget makes an absolute target within dir relative to the link's folder. It leaves other targets unchanged.
func relativeTarget(dir, link, target string) string {
	inside, err := filepath.Rel(dir, target)
	if !path.IsAbs(target) || err != nil || !filepath.IsLocal(inside) {
		return target
	}
	relative, _ := filepath.Rel(path.Dir(link), inside)
	return relative
}
