package sealed

import (
	"context"
	"path"
	"slices"
	"strings"
)

// privatePrefix is the path under which a tree stores the files of the home and temporary folders, as in
// packages/protocol/src/sealed/path.ts. They are shadowed entries, so a reader that does not know the prefix
// never delivers them. It cannot collide with real files, because snapshots exclude the working folder's
// .cache.
const privatePrefix = ".cache/.dekuper/"

// prefix returns the path below which a tree stores the area's files.
func (a *Area) prefix() string { return privatePrefix + a.Name + "/" }

// isPrivate reports whether a tree's entry comes from the home or temporary folder.
func (f *Folder) isPrivate(loc location) bool {
	return loc.isWork && slices.ContainsFunc(f.private, func(private *Folder) bool {
		return strings.HasPrefix(loc.path, private.area.prefix())
	})
}

// extractEntries returns only the entries of the trees that belong to this area, with paths relative to it.
func (a *Area) extractEntries(trees []*tree) []*tree {
	picked := filterTrees(trees, func(loc location) bool {
		return loc.isWork && strings.HasPrefix(loc.path, a.prefix())
	})
	for _, index := range picked {
		index.Folders = nil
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

// sendPrivate sends as many files of the home or temporary folder as fit in the space that the output leaves,
// and adds them to the output's listing. They never share a chunk with ordinary files.
func (f *Folder) sendPrivate(ctx context.Context, s *snapshot, listed, output *listing, options Wish) error {
	remainingBytes := options.MaxBytes - output.diskBytes()
	listed.fit(remainingBytes)
	s.before, s.parts = f.parts, map[identity]sealedPart{}
	changedDuringRead, err := f.send(ctx, s, listed)
	if err != nil {
		return err
	}
	listed.fit(remainingBytes)
	for _, file := range listed.Files {
		if changedDuringRead[file] && !options.Ended {
			listed.skip(file.Path, unfinished)
			continue
		}
		file.Path = f.area.prefix() + file.Path
		output.Files = append(output.Files, file)
		output.isLeftover[file.location()] = true
	}
	for _, link := range listed.Links {
		link.Path = f.area.prefix() + link.Path
		output.Links = append(output.Links, link)
		output.isLeftover[location{link.Path, true}] = true
	}
	for _, entry := range listed.Skipped {
		// An entry skipped as tooLarge makes the whole run fail, which a scratch file must not do.
		if entry.Reason == tooLarge {
			entry.Reason = noRoom
		}
		output.skip(path.Join(f.area.Place, entry.Path), entry.Reason)
	}
	output.Unnamed += listed.Unnamed
	return nil
}

// diskBytes returns the total size of the listed files, not counting the holes of sparse files.
func (l *listing) diskBytes() (bytes int64) {
	for _, file := range l.Files {
		bytes += file.room
	}
	return bytes
}
