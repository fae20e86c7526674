package serve

import (
	"context"
	"net/http"
	"os"
	"regexp"
	"strings"

	"dekuper.io/agent/internal/sealed"
)

var volumeNamePattern = regexp.MustCompile(`^(cache/[a-z]+|volume/\d+)$`)

// volumeOrder is a folder that outlives the run. Its snapshots are sealed with a key of its own.
type volumeOrder struct {
	Folder     string
	Seed, Salt hexadecimal
	Line       string       // Names the run whose saves these are. "": the folder is filled only once.
	From       *volumeSource // What it begins with. nil: nothing.
}

type volumeSource struct {
	keyedTree
	By   string                             // The stamp of entries that have none.
	Keys []struct{ Seed, Salt hexadecimal } // A merged tree has parts of several keys.
}

type volume struct {
	*sealed.Folder
	key     *sealed.Key
	runID    string
	isSavedByNode bool // The node saves the copy of place 0.
}

func isCache(folder string) bool { return strings.HasPrefix(folder, "cache/") }

// openVolumes fills the volumes, or returns the names of missing parts. A later attempt finds a volume as it is, unless this worker
// now saves it in the place of another. The next run finds what other runs have saved meanwhile.
func (s *server) openVolumes(ctx context.Context, orders []volumeOrder, rank int) (missing []string, err error) {
	for _, order := range orders {
		s.lock.Lock()
		current, isOpen := s.volumes[order.Folder]
		s.lock.Unlock()
		key, err := sealed.NewKey(order.Seed, order.Salt)
		if err != nil || !volumeNamePattern.MatchString(order.Folder) {
			return nil, refuse(http.StatusBadRequest, "%q is no volume, or has no key.", order.Folder)
		}
		if !isOpen {
			dir := s.root.Volume(order.Folder)
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return nil, err
			}
			current.Folder = sealed.NewVolume(dir)
			current.Spare = s.root.Parts()
		}
		if !isOpen || order.Line != "" && (order.Line != current.runID || rank == 0 && !current.isSavedByNode) {
			if missing, err = s.restoreVolume(ctx, current.Folder, key, order.From); err != nil || len(missing) > 0 {
				return missing, err
			}
		}
		s.lock.Lock()
		s.volumes[order.Folder] = volume{current.Folder, key, order.Line, rank == 0}
		s.lock.Unlock()
	}
	return nil, nil
}

func (s *server) restoreVolume(ctx context.Context, folder *sealed.Folder, volumeKey *sealed.Key, from *volumeSource) (missing []string, err error) {
	if from == nil {
		return folder.RestoreVolume(ctx, volumeKey, s.store, "", "")
	}
	key, err := sealed.NewKey(from.Seed, from.Salt)
	if err != nil {
		return nil, refusal{http.StatusBadRequest, err}
	}
	for _, secret := range from.Keys {
		other, err := sealed.NewKey(secret.Seed, secret.Salt)
		if err != nil {
			return nil, refusal{http.StatusBadRequest, err}
		}
		key.Others = append(key.Others, other)
	}
	return folder.RestoreVolume(ctx, key, s.store, from.Root, from.By)
}
