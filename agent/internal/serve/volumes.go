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

// volumeOrder is the daemon's request for a volume: a folder that outlives the run, and has its own
// encryption key.
type volumeOrder struct {
	Folder     string
	Seed, Salt hexadecimal
	// Line identifies the run that is using the volume. When Line changes, the volume is restored again. If
	// Line is empty, the volume is restored only once.
	Line string
	// From is the volume's initial content, or nil if it starts empty.
	From *volumeSource
}

type volumeSource struct {
	keyedTree
	// By is the snapshot ID to assume for entries that do not record which snapshot last changed them.
	By string
	// Keys holds additional decryption keys, because a merged snapshot contains chunks from several
	// providers.
	Keys []struct{ Seed, Salt hexadecimal }
}

// volume is a restored folder that outlives the run, with the key that encrypts its snapshots.
type volume struct {
	*sealed.Folder
	key   *sealed.Key
	runID string
	// isSavedByNode is true at rank 0, the only worker whose copy of the volume is saved.
	isSavedByNode bool
}

func isCache(folder string) bool { return strings.HasPrefix(folder, "cache/") }

// openVolumes restores the volumes, or returns the chunks that are still missing. A volume that is already
// open is left as it is when the command restarts. It is restored again in only two cases:
//   - A new run starts, and needs what other runs have saved in the meantime.
//   - This worker has taken over rank 0, whose copy of the volume is the one that gets saved.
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
		isNewRun := order.Line != current.runID
		becameRankZero := rank == 0 && !current.isSavedByNode
		if !isOpen || (order.Line != "" && (isNewRun || becameRankZero)) {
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

func (s *server) restoreVolume(
	ctx context.Context,
	folder *sealed.Folder,
	volumeKey *sealed.Key,
	from *volumeSource,
) (missing []string, err error) {
	if from == nil {
		return folder.Restorer.RestoreVolume(ctx, volumeKey, s.store, "", "")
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
	return folder.Restorer.RestoreVolume(ctx, key, s.store, from.Root, from.By)
}
