package sealed

import (
	"crypto/sha256"
	"encoding/hex"
	"path"
	"slices"
	"strings"
	"time"
)

const (
	// A save has ended if no file was written for this long, or for half the longest pause of a script that never rests that long.
	longestRest = 2 * time.Second
	// Pauses count for that while they are this young.
	recently = 8 * time.Second

	// These bound the size of a Moment.
	mostSeries  = 64
	mostNumbers = 8
)

// Moment describes a worker's checkpoint folder, so that the daemon can tell whether all workers hold the same save.
type Moment struct {
	// IsSaving: the files are not those of one save.
	IsSaving bool `json:"isSaving"`
	HasEnded bool `json:"hasEnded"`
	// IsFinished: the command has succeeded, or has saved on SIGTERM. So its files are as it wants them.
	IsFinished bool `json:"isFinished"`
	IsEmpty    bool `json:"isEmpty"`
	// IsRepaired: a half-written file is replaced by its last whole copy. HasNews: another file is newer than its last copy.
	IsRepaired bool `json:"isRepaired"`
	HasNews    bool `json:"hasNews"`
	// Saves counts how often the command has written each series of files that is here.
	Saves map[string]int `json:"saves"`
	// Numbered has the newest whole folders of each series, the newest first.
	Numbered map[string][]string `json:"numbered"`
	HeldBack []HeldBack          `json:"heldBack"`
	// State is the same as long as no file changes.
	State string `json:"state"`
}

// Follow notes from now on when a command writes into the folder. Call it before each command.
func (f *Folder) Follow() {
	f.activity.Swap(follow(f.dir)).stop()
}

// Freeze holds the folder's files as they are now, for the next snapshot or until Thaw, unless a save is under way.
func (f *Folder) Freeze(wish Wish) (Moment, error) {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.thaw()
	if f.isFilling {
		return Moment{IsSaving: true}, nil
	}
	found, isChanging, err := f.survey(wish, nil)
	if err != nil {
		return Moment{}, err
	}
	moment := Moment{
		HasEnded: wish.Ended, Saves: map[string]int{}, Numbered: map[string][]string{},
		HeldBack: append([]HeldBack{}, found.heldBack...),
	}
	half, whole := map[string]bool{}, []string{}
	for _, file := range found.Files {
		if isRecord(file.Path) || found.logs[file.location()] {
			continue
		}
		if last := f.copies[file.location()]; file.isHalf() {
			half[file.Path], moment.IsRepaired = last == nil, moment.IsRepaired || file.earlier != nil
			continue
		} else if last == nil || !last.matches(file) {
			moment.HasNews = true
		}
		if numbered, _, _ := numberedAt(path.Dir(file.Path)); numbered == "" {
			whole = append(whole, file.Path)
		}
	}
	past := f.activity.Load().history(half, wish.Ended)
	for _, name := range whole {
		if series := seriesOf(name); len(moment.Saves) < mostSeries {
			moment.Saves[series] = past.counts[series]
		}
	}
	for at, series := range numberedIn(&found.tree) {
		for _, folder := range series[:min(len(series), mostNumbers)] {
			moment.Numbered[at.path] = append(moment.Numbered[at.path], folder.path)
		}
	}
	hasSavedOnTerm := wish.Ended && !found.cut.TermAt.IsZero() && !found.cut.IsKilled && len(half)+len(found.heldBack) == 0 &&
		len(past.writes) > 0 && past.writes[len(past.writes)-1].began.After(found.cut.TermAt)
	moment.IsFinished = wish.HasSucceeded || hasSavedOnTerm
	isAlone := slices.ContainsFunc(found.heldBack, func(folder HeldBack) bool { return folder.isOnly && (len(whole) == 0 || f.hadSibling(folder)) })
	isInSave := !wish.HasSucceeded && moment.HasNews && past.isInSave(whole, wish.Ended, found.cut, f.now())
	isFirst := found.leaveOutHalfSaves() && len(whole)+len(moment.Numbered) == 0
	moment.IsEmpty = found.isEmpty()
	if moment.IsSaving = isChanging || isInSave || isAlone || isFirst || past.isRewriting && !wish.HasSucceeded; moment.IsSaving {
		found.close()
		return moment, nil
	}
	state := sha256.Sum256(found.state(nil))
	moment.State, f.frozen = hex.EncodeToString(state[:]), found
	return moment, nil
}

// leaveOutHalfSaves removes the files that no script can load yet, and tells whether there were any.
func (l *listing) leaveOutHalfSaves() bool {
	count := len(l.Files)
	l.Files = slices.DeleteFunc(l.Files, func(file *treeFile) bool {
		isHalf := file.Unfinished && isHalfOfASave(file)
		if isHalf {
			l.skip(file.Path, unfinished)
		}
		return isHalf
	})
	return len(l.Files) < count
}

// hadSibling tells whether the last snapshot has another folder of the same series, which would be lost for this one.
func (f *Folder) hadSibling(folder HeldBack) bool {
	_, series, _ := numberedAt(folder.Path)
	for at := range f.copies {
		if _, other, _ := numberedAt(path.Dir(at.path)); other == series {
			return true
		}
	}
	return false
}

// Thaw lets go of the files that Freeze holds.
func (f *Folder) Thaw() {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.thaw()
}

func (f *Folder) thaw() {
	if f.frozen != nil {
		f.frozen.close()
		f.frozen = nil
	}
}

// isInSave tells whether a command has written some files of a save, and not yet the others. whole are the files that are here.
func (h history) isInSave(whole []string, hasEnded bool, cut Cut, now time.Time) bool {
	if len(h.writes) == 0 || h.isOfOneFile(whole) {
		return false
	}
	last := h.writes[len(h.writes)-1]
	usual, afterLast := h.rests()
	switch {
	case !h.halfSince.IsZero():
		return h.halfSince.Sub(last.ended) < max(usual, afterLast)
	case !hasEnded:
		return now.Sub(last.ended) < max(usual, afterLast)
	case cut.IsKilled:
		return cut.FailedAt.Sub(last.ended) < afterLast
	}
	// A command that fails by itself, or that saves on SIGTERM, ends just after a whole save.
	return cut.TermAt.After(last.ended) && cut.TermAt.Sub(last.ended) < afterLast
}

// isOfOneFile tells whether each save replaces one and the same file, which is then always whole.
func (h history) isOfOneFile(whole []string) bool {
	var written []string
	for _, name := range whole {
		if h.versions[name] > 0 {
			written = append(written, name)
		}
	}
	return len(written) == 1 && h.counts[seriesOf(written[0])] > 1
}

// rests returns how long nothing must be written before a save counts as ended: after any file, and after the last one. The second is 0
// unless each earlier save went on after a file of that series.
func (h history) rests() (usual, afterLast time.Duration) {
	last := h.writes[len(h.writes)-1]
	var longest, longestLately, longestAfterSame time.Duration
	isKnown := false
	nextBegan := last.began
	for at := len(h.writes) - 2; at >= 0; at-- {
		before := h.writes[at]
		pause := max(0, nextBegan.Sub(before.ended))
		if longest = max(longest, pause); last.ended.Sub(nextBegan) < recently {
			longestLately = max(longestLately, pause)
		}
		if seriesOf(before.path) == seriesOf(last.path) {
			isKnown, longestAfterSame = true, max(longestAfterSame, pause)
		}
		if before.began.Before(nextBegan) {
			nextBegan = before.began
		}
	}
	if usual = min(longestRest, longestLately/2); last.ended.Sub(nextBegan) < recently && len(h.writes) < mostWrites {
		usual = longestRest // These may all be of the first save.
	}
	if isKnown && longestAfterSame < longest/2 {
		afterLast = min(3*longestAfterSame+usual, longest/2)
	}
	return usual, afterLast
}

// isRecord tells by its name whether a file follows a run line by line, and is no part of a save.
func isRecord(name string) bool {
	return isLog(name) || strings.HasSuffix(name, ".jsonl") || strings.HasSuffix(name, ".csv")
}
