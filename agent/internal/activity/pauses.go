package activity

import (
	"slices"
	"time"
)

const (
	// A save counts as complete after so long without a write: in general, and after the file with which earlier saves ended.
	defaultQuietPeriod, shortQuietPeriod = 2 * time.Second, 400 * time.Millisecond
	// A busy disk or a slow rank may hold up a save for this much longer than usual.
	maxSaveStall = 30 * time.Second
	// A script that has not rested in this time never does, so half of its longest pause must do.
	continuousWriteDuration = 8 * time.Second
	// The number of a series' earlier writes that predict what follows the next one.
	maxPrecedents = 3
)

// pause is the time without writes that followed a file.
type writePause struct {
	series    string
	duration    time.Duration
	endedAt     time.Time
	printedAt time.Time // Of the last output before that file.
}

// position is where the last write lies in a save, to judge by earlier ones.
type savePosition int

const (
	unknownPosition savePosition = iota
	middleOfSave
	endOfSave
)

func pausesBetween(writes []fileWrite) []writePause {
	if len(writes) == 0 {
		return nil
	}
	pauses, next := make([]writePause, len(writes)-1), writes[len(writes)-1].startedAt
	for i := range slices.Backward(pauses) {
		pauses[i] = writePause{writes[i].series, max(0, next.Sub(writes[i].endedAt)), next, writes[i].printedAt}
		next = earliest(next, writes[i].startedAt)
	}
	return pauses
}

func (h *history) pauses() []writePause {
	all := slices.Concat(h.earlierPauses, pausesBetween(h.saveWrites))
	return all[max(0, len(all)-maxRememberedWrites):]
}

// restAfter returns how long nothing must be written after a file before its save counts as complete.
func quietPeriodAfter(last fileWrite, pauses []writePause) (time.Duration, savePosition) {
	return quietPeriodWithSlack(last, pauses, defaultQuietPeriod)
}

// restWithSlack is restAfter with a given allowance for delays in the middle of a save.
func quietPeriodWithSlack(last fileWrite, pauses []writePause, slack time.Duration) (time.Duration, savePosition) {
	var same []time.Duration
	var longest, longestSinceSame time.Duration
	for i := len(pauses) - 1; i >= 0 && len(same) < maxPrecedents; i-- {
		if longest = max(longest, pauses[i].duration); pauses[i].series == last.series {
			same, longestSinceSame = append(same, pauses[i].duration), longest
		}
	}
	switch {
	case len(same) == 0 || longestSinceSame < shortQuietPeriod:
	case slices.Max(same) < longestSinceSame/2:
		return min(3*slices.Max(same)+slack, longestSinceSame/2), middleOfSave
	case last.size >= largeFileBytes && slices.Min(same) < crashDetectionWindow && mayBeShard(last, pauses):
	case slices.Min(same) >= min(longestSinceSame/2, 2*shortQuietPeriod):
		return min(shortQuietPeriod, slices.Min(same)/2), endOfSave
	}
	return defaultQuietPeriod, unknownPosition
}

// mayBeShard reports whether a series of large files with even pauses may be one save: the script is silent between them, or has
// made a much longer pause since the series began.
func mayBeShard(last fileWrite, pauses []writePause) bool {
	first := slices.IndexFunc(pauses, func(pause writePause) bool { return pause.series == last.series })
	previous := pauses[len(pauses)-1]
	return previous.series == last.series &&
		(previous.printedAt.Equal(last.printedAt) || slices.ContainsFunc(pauses[first:], func(pause writePause) bool { return pause.duration >= crashDetectionWindow }))
}

// restlessPause returns the longest recent pause of a script that writes small files all the time.
func detectContinuousWriter(writes []fileWrite) (longestPause time.Duration, isContinuous bool) {
	for i, pause := range slices.Backward(pausesBetween(writes)) {
		if longestPause = max(longestPause, pause.duration); longestPause > 2*defaultQuietPeriod || writes[i+1].size >= largeFileBytes {
			return 0, false
		}
		if writes[len(writes)-1].endedAt.Sub(pause.endedAt) > continuousWriteDuration {
			return longestPause, true
		}
	}
	return longestPause, len(writes) == maxRememberedWrites
}
