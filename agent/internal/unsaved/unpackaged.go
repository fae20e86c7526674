package unsaved

import (
	"encoding/csv"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"syscall"

	"dekuper.io/agent/internal/userland/stats"
)

// This file finds the command's own files among installed programs, such as a model that a package saves beside its
// code. What an installer has put there is no result: pip and uv list their files, and dpkg, conda and tar keep the
// dates of their archives.

var (
	packagesFolder = regexp.MustCompile(`^.*/(site|dist)-packages/`)
	// programFile matches code, and what is built from it.
	programFile = regexp.MustCompile(`\.(py[cix]?|so(\.[\d.]+)?|[aoh]|hpp|cubin|egg|whl|jar)$|/node_modules/|` +
		`/usr/(lib/locale|share/(mime|icons|info|man))/`)
)

// isAmongPrograms reports whether a path lies in /usr or among Python's packages.
func (f *finder) isAmongPrograms(path string) bool {
	return isWithin(path, filepath.Join(string(f.root), "usr")) || packagesFolder.MatchString(path+"/")
}

// addIfUnpackaged adds a new file to the finding of its folder, unless it is a program or a package's.
func (f *finder) addIfUnpackaged(path string, info fs.FileInfo) (isAdded bool) {
	if !f.isAmongPrograms(path) || !info.ModTime().After(f.Since) || info.Mode()&0o111 != 0 || programFile.MatchString(path) {
		return false
	}
	if packages := packagesFolder.FindString(path); packages != "" && f.filesListedIn(packages)[path] {
		return false
	}
	// A model may be a whole new tree, whose small files belong to the large ones.
	group := filepath.Dir(path)
	for above := group; f.isAmongPrograms(filepath.Dir(above)) && !f.isSystemFolder(above) && f.isNewFolder(above); above = filepath.Dir(above) {
		group = above
	}
	f.add(path, info.Size(), group+"/", &Finding{Path: path, minBytes: MinReportedBytes})
	return true
}

func (f *finder) isNewFolder(path string) bool {
	var stat syscall.Stat_t
	return syscall.Stat(path, &stat) == nil && stats.IsCreatedSince(path, &stat, f.Since)
}

// filesListedIn returns the files of the packages that the command has installed into a folder.
func (f *finder) filesListedIn(packages string) map[string]bool {
	if f.packagedFiles[packages] == nil {
		f.packagedFiles[packages] = map[string]bool{}
		entries, _ := os.ReadDir(packages)
		for _, entry := range entries {
			if filepath.Ext(entry.Name()) == ".dist-info" && f.isChanged(entry) {
				maps.Copy(f.packagedFiles[packages], readRecord(packages, filepath.Join(packages, entry.Name(), "RECORD")))
			}
		}
	}
	return f.packagedFiles[packages]
}

func readRecord(packages, record string) map[string]bool {
	file, err := os.OpenFile(record, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	defer file.Close()
	const maxRecordBytes = 16 << 20
	rows, _ := csv.NewReader(io.LimitReader(file, maxRecordBytes)).ReadAll()
	listed := map[string]bool{}
	for _, row := range rows {
		listed[filepath.Join(packages, row[0])] = true
	}
	return listed
}
