package sealed

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxPathsPerWarning limits how many entries one warning names.
const maxPathsPerWarning = 5

// staysDeleted marks an input that a restore has removed. It is not a reason in tree.Skipped.
const staysDeleted = "deleted"

// omissionWarnings has a warning for each reason in tree.Skipped that affects a restart.
var omissionWarnings = map[string]string{
	noTime:       "The snapshot lacks %s: there was no time left to copy it.",
	outdated:     "The snapshot has an earlier version of %s: the newest could not be copied.",
	noRoom:       "The snapshot lacks %s: it does not fit into `output.maxSize`.",
	tooManyFiles: "The snapshot lacks %s: it has too many files.",
	unfinished:   "The snapshot lacks %s: it changed during the copy.",
	unreadable:   "The snapshot lacks %s: it is not readable.",
	badName:      "The snapshot lacks %s: its path is too long, or /output has the same one.",
	staysDeleted: "The snapshot lacks %s: the command had deleted or moved it.",
	special:      "The snapshot lacks %s: pipes and sockets are not saved.",
}

// warnAbout returns one warning per reason for the entries that a restart from the snapshot will not find.
func warnAbout(skipped []treeSkip) map[string]string {
	paths := map[string][]string{}
	for _, entry := range skipped {
		paths[entry.Reason] = append(paths[entry.Reason], fmt.Sprintf("%q", entry.Path))
	}
	warnings := map[string]string{}
	for reason, format := range omissionWarnings {
		if all := paths[reason]; len(all) > 0 {
			list := strings.Join(all[:min(len(all), maxPathsPerWarning)], ", ")
			if len(all) > maxPathsPerWarning {
				list += fmt.Sprintf(" and %d more", len(all)-maxPathsPerWarning)
			}
			warnings[reason] = fmt.Sprintf(format, list)
		}
	}
	return warnings
}

// rememberRestoredScratch records what a restore has brought back, and what its snapshot lacked. The caller
// must hold Folder.lock.
func (r *Restorer) rememberRestoredScratch(trees []*tree) {
	r.folder.saved.scratch, r.warnings = nil, nil
	for _, index := range trees {
		if len(r.folder.private) > 0 {
			r.folder.saved.rememberScratch(index.only(r.folder.isPrivate), nil)
			lost, _ := index.lost()
			lost = slices.Clone(lost)
			for _, entry := range index.all().deleted {
				if !r.folder.isPrivate(entry) && !(entry.isWork && r.deletedInputs.recalled[entry.path]) {
					lost = append(lost, treeSkip{entry.path, staysDeleted})
				}
			}
			warnings := warnAbout(lost)
			// Releases up to 0.4.0 also give this reason for shadowed files, which are restored.
			delete(warnings, badName)
			r.warnings = slices.Sorted(maps.Values(warnings))
		}
	}
}

// TakeRestoreWarnings returns the warnings about what the last restore could not bring back, only once.
func (r *Restorer) TakeRestoreWarnings() (warnings []string) {
	r.folder.saved.sending.Lock()
	defer r.folder.saved.sending.Unlock()
	warnings, r.warnings = r.warnings, nil
	return warnings
}
