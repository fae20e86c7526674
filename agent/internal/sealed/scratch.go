package sealed

import (
	"context"
	"slices"
)

// sendPrivate sends the files of the home or temporary folder, and adds them to the output's listing. They
// are limited to the part of options.MaxBytes that the output has not used, and never share a chunk with
// ordinary files.
func (f *Folder) sendPrivate(ctx context.Context, s *snapshot, listed, output *listing, options Wish) error {
	remainingBytes := options.MaxBytes - output.diskBytes()
	listed.fit(remainingBytes)
	s.before, s.parts = f.parts, map[identity]sealedPart{}
	changedDuringRead, err := f.send(ctx, s, listed)
	if err != nil {
		return err
	}
	listed.fit(remainingBytes)
	listed.Files = slices.DeleteFunc(listed.Files, func(file *treeFile) bool {
		isTorn := changedDuringRead[file] && !options.Ended
		if isTorn {
			listed.skip(file.Path, unfinished)
		}
		return isTorn
	})
	f.area.addTo(output, listed)
	return nil
}

// diskBytes returns the total size of the listed files, not counting the holes of sparse files.
func (l *listing) diskBytes() (bytes int64) {
	for _, file := range l.Files {
		bytes += file.room
	}
	return bytes
}
