package sealed

import (
	"path"
	"strings"
)

// privatePrefix is the path under which a snapshot stores the files of the home and temporary folders. It
// must match packages/protocol/src/sealed/path.ts. The prefix cannot collide with real files, because
// snapshots exclude the working folder's .cache.
//
// The files are listed in tree.Shadowed, so a client that does not know the prefix never delivers them.
const privatePrefix = ".cache/.dekuper/"

// prefix returns the path under which a snapshot stores the files of this home or temporary folder.
func (a *Area) prefix() string { return privatePrefix + a.Name + "/" }

// splitPrivatePrefix splits an entry's path into the prefix of its area, if any, and the rest.
func splitPrivatePrefix(loc location) (prefix, name string) {
	rest, isPrivate := strings.CutPrefix(loc.path, privatePrefix)
	if !isPrivate || !loc.isWork {
		return "", loc.path
	}
	_, name, _ = strings.Cut(rest, "/")
	return strings.TrimSuffix(loc.path, name), name
}

// isPrivate reports whether a snapshot's entry comes from outside the output and the working folder.
func (f *Folder) isPrivate(loc location) bool {
	return loc.isWork && len(f.private) > 0 && strings.HasPrefix(loc.path, privatePrefix)
}

// extractEntries filters snapshot indexes down to the entries of this home or temporary folder, and strips
// a.prefix() from their paths.
func (a *Area) extractEntries(trees []*tree) []*tree {
	picked := filterTrees(trees, func(loc location) bool {
		return loc.isWork && strings.HasPrefix(loc.path, a.prefix())
	})
	for _, index := range picked {
		for i, folder := range index.Folders {
			index.Folders[i].Path = folder.Path[len(a.prefix()):]
		}
		for i, entry := range index.deleted {
			index.deleted[i].path = entry.path[len(a.prefix()):]
		}
		for i, file := range index.Files {
			index.Files[i] = new(*file)
			index.Files[i].Path = file.Path[len(a.prefix()):]
		}
		for i, link := range index.Links {
			index.Links[i].Path = link.Path[len(a.prefix()):]
		}
	}
	return picked
}

// addTo adds the entries of this home or temporary folder to the output's listing.
func (a *Area) addTo(output, listed *listing) {
	for _, file := range listed.Files {
		if !allowedPath(a.prefix() + file.Path) {
			output.undelivered = append(output.undelivered, treeSkip{path.Join(a.Place, file.Path), badName})
		}
		file.Path = a.prefix() + file.Path
		output.Files = append(output.Files, file)
		output.isLeftover[file.location()] = true
	}
	for _, link := range listed.Links {
		link.Path = a.prefix() + link.Path
		output.Links = append(output.Links, link)
		output.isLeftover[location{link.Path, true}] = true
	}
	for _, folder := range listed.Folders {
		folder.Implied = folder.Implied || listed.filled[folder.location()]
		folder.Path = a.prefix() + folder.Path
		output.Folders = append(output.Folders, folder)
		output.isLeftover[folder.location()] = true
	}
	for _, entry := range listed.specials {
		output.specials = append(output.specials, location{a.prefix() + entry.path, true})
	}
	for _, entry := range listed.deleted {
		output.deleted = append(output.deleted, location{a.prefix() + entry.path, true})
	}
	for _, entry := range listed.Skipped {
		// These files only get the room that the output leaves.
		if entry.Reason == tooLarge {
			entry.Reason = noRoom
		}
		output.skip(path.Join(a.Place, entry.Path), entry.Reason)
	}
	output.Unnamed += listed.Unnamed
}
