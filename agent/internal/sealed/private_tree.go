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

func (f *Folder) isPrivate(at location) bool {
	return at.isWork && slices.ContainsFunc(f.private, func(one *Folder) bool { return strings.HasPrefix(at.path, one.area.prefix()) })
}

// pick returns the area's entries of some trees, with their paths in the area.
func (a *Area) pick(trees []*tree) []*tree {
	picked := pick(trees, func(at location) bool { return at.isWork && strings.HasPrefix(at.path, a.prefix()) })
	for _, index := range picked {
		index.Folders = nil
		for at, file := range index.Files {
			index.Files[at] = new(*file)
			index.Files[at].Path = file.Path[len(a.prefix()):]
		}
		for at, link := range index.Links {
			index.Links[at].Path = link.Path[len(a.prefix()):]
		}
	}
	return picked
}

// sendPrivate sends as many of an area's files as fit beside the output's, and adds them to its listing. They share no part
// with ordinary files.
func (f *Folder) sendPrivate(ctx context.Context, s *snapshot, found, output *listing, wish Wish) error {
	room := wish.MaxBytes - output.room()
	found.fit(room)
	s.before, s.parts = f.parts, map[identity]sealedPart{}
	spoiled, err := f.send(ctx, s, found)
	if err != nil {
		return err
	}
	found.fit(room)
	for _, file := range found.Files {
		if spoiled[file] && !wish.Ended {
			found.skip(file.Path, unfinished)
			continue
		}
		file.Path = f.area.prefix() + file.Path
		output.Files, output.isLeftover[file.location()] = append(output.Files, file), true
	}
	for _, link := range found.Links {
		link.Path = f.area.prefix() + link.Path
		output.Links, output.isLeftover[location{link.Path, true}] = append(output.Links, link), true
	}
	for _, entry := range found.Skipped {
		if entry.Reason == tooLarge { // That reason fails the run.
			entry.Reason = noRoom
		}
		output.skip(path.Join(f.area.Place, entry.Path), entry.Reason)
	}
	output.Unnamed += found.Unnamed
	return nil
}

// room returns the size of a listing's files, without their holes.
func (l *listing) room() (bytes int64) {
	for _, file := range l.Files {
		bytes += file.room
	}
	return bytes
}
