package sealed

import (
	"context"
	"path"
	"slices"
	"strings"
)

// privatePrefix is where a tree's shadowed entries have the files of each Area, as in packages/protocol/src/sealed/path.ts.
// A reader that does not know this prefix never delivers them either: no snapshot includes the working folder's .cache.
const privatePrefix = ".cache/.dekuper/"

func (a *Area) prefix() string { return privatePrefix + a.Name + "/" }

func (f *Folder) isPrivate(loc location) bool {
	return loc.isWork && slices.ContainsFunc(f.private, func(private *Folder) bool { return strings.HasPrefix(loc.path, private.area.prefix()) })
}

// pick returns the area's entries of some trees, with their paths in the area.
func (a *Area) extractEntries(trees []*tree) []*tree {
	picked := filterTrees(trees, func(loc location) bool { return loc.isWork && strings.HasPrefix(loc.path, a.prefix()) })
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

// sendPrivate sends as many of an area's files as fit beside the output's, and adds them to its listing. They share no part
// with ordinary files.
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
		output.Files, output.isLeftover[file.location()] = append(output.Files, file), true
	}
	for _, link := range listed.Links {
		link.Path = f.area.prefix() + link.Path
		output.Links, output.isLeftover[location{link.Path, true}] = append(output.Links, link), true
	}
	for _, entry := range listed.Skipped {
		if entry.Reason == tooLarge { // That reason fails the run.
			entry.Reason = noRoom
		}
		output.skip(path.Join(f.area.Place, entry.Path), entry.Reason)
	}
	output.Unnamed += listed.Unnamed
	return nil
}

// room returns the size of a listing's files, without their holes.
func (l *listing) diskBytes() (bytes int64) {
	for _, file := range l.Files {
		bytes += file.room
	}
	return bytes
}
