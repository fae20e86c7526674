package sealed

import (
	"path"
	"slices"
	"strings"
)

// exclusions holds the patterns of a task's `output.exclude` that apply to one Folder. They have the syntax
// of .gitignore, and packages/protocol/src/task/exclusions.ts has validated them. A nil value excludes
// nothing.
type exclusions struct {
	inDir, inWork []excludeRule
	// inRoot applies to Strays.
	inRoot []excludeRule
}

type excludeRule struct {
	// segments are patterns for path.Match, or "**" for any number of names.
	segments     []string
	isNegated    bool
	isFolderOnly bool
}

// podFolders are the prefixes that confine a pattern to one folder. Other patterns apply in each of them.
var podFolders = []string{"/input", "/workspace", "/output", "/tmp", "~"}

// Exclude sets the patterns for the paths that the output's snapshots leave out, and that a rollback leaves
// alone. Call it after AddPrivate.
func (f *Folder) Exclude(patterns []string) {
	for _, folder := range append([]*Folder{f}, f.private...) {
		excluded := &exclusions{}
		switch {
		case folder.area == nil:
			excluded.inDir = parseExcludeRules(patterns, "/output")
			excluded.inWork = parseExcludeRules(patterns, "/input", "/workspace")
			excluded.inRoot = parseExcludeRules(patterns, "")
		case folder.area.Name == "home":
			excluded.inWork = parseExcludeRules(patterns, folder.area.Place, "~")
		default:
			excluded.inWork = parseExcludeRules(patterns, folder.area.Place, "/tmp")
		}
		folder.excluded.Store(excluded)
	}
}

// ExcludesFile reports whether the task excludes the file with this absolute path.
func (f *Folder) ExcludesFile(file string) bool { return f.isExcludedByTask(file, false) }

func (f *Folder) isExcludedByTask(absolute string, isFolder bool) bool {
	isExcludedIn := func(dir string, isWork bool) bool {
		name, isBelow := strings.CutPrefix(absolute, dir+"/")
		return dir != "" && isBelow && f.excluded.Load().has(location{name, isWork}, isFolder)
	}
	return isExcludedIn(f.dir, false) || isExcludedIn(f.work, true) ||
		slices.ContainsFunc(f.private, func(private *Folder) bool { return private.isExcludedByTask(absolute, isFolder) })
}

// has reports whether an entry is excluded. As with git, the caller must not look into an excluded folder.
func (e *exclusions) has(entry location, isFolder bool) bool {
	if e == nil {
		return false
	}
	rules := e.inDir
	if entry.isWork {
		rules = e.inWork
	}
	if len(rules) == 0 {
		return false
	}
	names := strings.Split(entry.path, "/")
	for _, rule := range slices.Backward(rules) {
		if (isFolder || !rule.isFolderOnly) && matchSegments(rule.segments, names) {
			return !rule.isNegated
		}
	}
	return false
}

// parseExcludeRules returns the rules for one folder, given the paths by which the task knows that folder.
func parseExcludeRules(patterns []string, aliases ...string) (rules []excludeRule) {
	for _, pattern := range patterns {
		var rule excludeRule
		pattern, rule.isNegated = strings.CutPrefix(pattern, "!")
		pattern, rule.isFolderOnly = strings.CutSuffix(pattern, "/")
		isPrefix := func(folder string) bool { return strings.HasPrefix(pattern+"/", folder+"/") }
		if i := slices.IndexFunc(aliases, isPrefix); i >= 0 {
			pattern = pattern[len(aliases[i]):]
		} else if slices.ContainsFunc(podFolders, isPrefix) {
			continue
		}
		switch {
		case pattern == "": // The pattern names the whole folder.
			pattern, rule.isFolderOnly = "*", false
		case !strings.Contains(pattern, "/"):
			pattern = "**/" + pattern
		case strings.HasSuffix(pattern, "/**"): // This matches a folder's contents, but not the folder.
			pattern += "/*"
		}
		pattern = strings.TrimPrefix(strings.TrimPrefix(pattern, "./"), "/")
		rule.segments = strings.Split(negatedClasses.Replace(pattern), "/")
		rules = append(rules, rule)
	}
	return rules
}

// negatedClasses rewrites git's [!a] as Go's [^a], unless the bracket is escaped.
var negatedClasses = strings.NewReplacer(`\\`, `\\`, `\[`, `\[`, "[!", "[^")

// matchSegments backtracks only to the latest "**", so that no pattern takes exponential time.
func matchSegments(segments, names []string) bool {
	var retrySegments, retryNames []string
	for len(names) > 0 {
		switch {
		case len(segments) > 0 && segments[0] == "**":
			segments = segments[1:]
			retrySegments, retryNames = segments, names
		case len(segments) > 0 && matchName(segments[0], names[0]):
			segments, names = segments[1:], names[1:]
		case retryNames != nil:
			retryNames = retryNames[1:]
			segments, names = retrySegments, retryNames
		default:
			return false
		}
	}
	return len(segments) == 0
}

// matchName lets a malformed pattern match nothing, as git does.
func matchName(pattern, name string) bool {
	isMatch, err := path.Match(pattern, name)
	return err == nil && isMatch
}
