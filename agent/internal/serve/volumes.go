package serve

import (
	"context"
	"net/http"
	"os"
	"regexp"
	"strings"

	"dekuper.io/agent/internal/sealed"
)

var volumeName = regexp.MustCompile(`^(cache/[a-z]+|volume/\d+)$`)

// volumeOrder is a folder that outlives the run. Its snapshots are sealed with a key of its own.
type volumeOrder struct {
	Folder     string
	Seed, Salt hexadecimal
	From       *keyedTree // What it begins with. nil: nothing.
}

type volume struct {
	*sealed.Folder
	key *sealed.Key
}

func isCache(folder string) bool { return strings.HasPrefix(folder, "cache/") }

// openVolumes fills each volume once, or returns the names of missing parts. Later attempts and runs find it as it is.
func (s *server) openVolumes(ctx context.Context, orders []volumeOrder) (missing []string, err error) {
	for _, order := range orders {
		s.lock.Lock()
		open, isOpen := s.volumes[order.Folder]
		s.lock.Unlock()
		key, err := sealed.NewKey(order.Seed, order.Salt)
		if err != nil || !volumeName.MatchString(order.Folder) {
			return nil, refuse(http.StatusBadRequest, "%q is no volume, or has no key.", order.Folder)
		}
		if !isOpen {
			dir := s.root.Volume(order.Folder)
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return nil, err
			}
			open.Folder = sealed.NewVolume(dir)
			open.Spare = s.root.Parts()
			if missing, err = s.restore(ctx, open.Folder, order.From); err != nil || len(missing) > 0 {
				return missing, err
			}
		}
		s.lock.Lock()
		s.volumes[order.Folder] = volume{open.Folder, key}
		s.lock.Unlock()
	}
	return nil, nil
}

func (s *server) restore(ctx context.Context, folder *sealed.Folder, from *keyedTree) (missing []string, err error) {
	if from == nil {
		return nil, nil
	}
	key, err := sealed.NewKey(from.Seed, from.Salt)
	if err != nil {
		return nil, refusal{http.StatusBadRequest, err}
	}
	if missing, err = folder.Restore(ctx, key, s.store, []string{from.Root}); err != nil || len(missing) > 0 {
		return missing, err
	}
	return nil, folder.Adopt(key, s.store, from.Root)
}
