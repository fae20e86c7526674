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
	// Line identifies the run whose saves the volume holds. The volume is restored again when it changes; if
	// it is empty, the volume is restored only once.
	Line string
	// From is the volume's initial content, or nil if it starts empty.
	From *volumeSource
}

type volumeSource struct {
	keyedTree
	// By names the save to which entries without a stamp of their own are attributed.
	By string
	// Keys holds additional decryption keys, because a merged tree contains chunks from several providers.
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

// openVolumes restores the volumes, or returns the chunks that are still missing. A restarted command finds a
// volume unchanged, unless this worker has taken over rank 0. A new run gets what other runs have saved in
// the meantime.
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
