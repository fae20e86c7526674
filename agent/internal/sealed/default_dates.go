package sealed

import (
	"fmt"
	"path"
	"time"
)

// setDefaultDates dates the new folders and symlinks for which the trees have no date, as those of inputs. A
// folder gets the date of its newest file, and the others get that of the tree's newest file. With the time
// of unpacking, an input folder would look newer than the saves that are restored beside it.
func (u *union) setDefaultDates() error {
	newest := map[string]int64{}
	for name, file := range u.files {
		for folder := path.Dir(name); newest[folder] < file.MTime; folder = path.Dir(folder) {
			newest[folder] = file.MTime
		}
	}
	handles := folderHandles{}
	defer handles.close()
	for name, isFile := range u.places {
		saved := u.folders[name].attributes()
		if link, isLink := u.links[name]; isLink {
			saved = link.attributes()
		} else if isFile {
			continue
		}
		mtime, hasFiles := newest[name]
		if !hasFiles {
			mtime = newest["."]
		}
		if u.present[name] || saved.hasDate() || mtime == 0 {
			continue
		}
		found, err := handles.find(u.dir, name)
		if err == nil {
			err = found.setModified(time.UnixMilli(mtime))
		}
		if err != nil {
			return fmt.Errorf("cannot set the date of %q: %w", name, err)
		}
	}
	return nil
}
