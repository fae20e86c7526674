package activity

import (
	"slices"
	"time"
)

const (
	// defaultQuietPeriod is how long nothing must be written before a save may be complete.
	defaultQuietPeriod = 2 * time.Second
	// shortQuietPeriod replaces defaultQuietPeriod when the file just written is usually the last of a save.
	shortQuietPeriod = 400 * time.Millisecond
	// maxSaveStall is how much longer than usual a busy disk or a slow rank may delay the next file of a
	// save.
	maxSaveStall = 30 * time.Second
	// continuousWriteDuration is how long a script must write without a real pause to count as a continuous
	// writer.
	continuousWriteDuration = 8 * time.Second
	// maxPrecedents is how many earlier writes of similarly named files (see SeriesOf) are used to predict
	// the pause after a write.
	maxPrecedents = 3
)

// writePause is the idle time between two writes. series is SeriesOf the file written before the pause.
type writePause struct {
	series   string
	duration time.Duration
	endedAt  time.Time
	// printedAt is when the command last printed output before the pause began.
	printedAt time.Time
}

// savePosition says where a file comes in a save of several files, judging by earlier saves.
type savePosition int

const (
	unknownPosition savePosition = iota
	middleOfSave
	endOfSave
)

// pausesBetween returns the pause after each write but the last. Overlapping writes have a pause of zero.
func pausesBetween(writes []fileWrite) []writePause {
	if len(writes) == 0 {
		return nil
	}
	pauses := make([]writePause, len(writes)-1)
	next := writes[len(writes)-1].startedAt
	for i := range slices.Backward(pauses) {
		pauses[i] = writePause{writes[i].series, max(0, next.Sub(writes[i].endedAt)), next, writes[i].printedAt}
		next = earliest(next, writes[i].startedAt)
	}
	return pauses
}

// pauses returns the recent pauses between the files of saves, including those of earlier attempts.
func (h *history) pauses() []writePause {
	all := slices.Concat(h.earlierPauses, pausesBetween(h.saveWrites))
	return all[max(0, len(all)-maxRememberedWrites):]
}

// quietPeriodAfter returns how long the command must go without writing, after the write last, for the save
// to count as complete. It also returns that file's usual position in a save.
func quietPeriodAfter(last fileWrite, pauses []writePause) (time.Duration, savePosition) {
	return quietPeriodWithSlack(last, pauses, defaultQuietPeriod)
}

// quietPeriodWithSlack is like quietPeriodAfter, but allows slack for delays in the middle of a save.
//
// Scripts write the same files in the same order in every save, with short pauses between the files and a
// long one between the saves. The pauses after earlier files of the same series (see SeriesOf), called
// precedents here, therefore predict what comes next:
//   - If all precedents are much shorter than the longest recent pause, more files will follow.
//   - If all precedents are long, the save is over.
//   - Otherwise the file's position in the save is unknown.
func quietPeriodWithSlack(last fileWrite, pauses []writePause, slack time.Duration) (time.Duration, savePosition) {
	var precedents []time.Duration
	var longestPause, saveInterval time.Duration
	for i := len(pauses) - 1; i >= 0 && len(precedents) < maxPrecedents; i-- {
		longestPause = max(longestPause, pauses[i].duration)
		if pauses[i].series == last.series {
			precedents = append(precedents, pauses[i].duration)
			saveInterval = longestPause
		}
	}
	if len(precedents) == 0 || saveInterval < shortQuietPeriod {
		return defaultQuietPeriod, unknownPosition
	}
	shortest := slices.Min(precedents)
	longest := slices.Max(precedents)
	switch {
	case longest < saveInterval/2:
		return min(3*longest+slack, saveInterval/2), middleOfSave
	case last.size >= largeFileBytes && shortest < crashDetectionWindow && mayBeShard(last, pauses):
		return defaultQuietPeriod, unknownPosition
	case shortest >= min(saveInterval/2, 2*shortQuietPeriod):
		return min(shortQuietPeriod, shortest/2), endOfSave
	}
	return defaultQuietPeriod, unknownPosition
}

// mayBeShard reports whether a large file may be one shard of a save rather than a whole save.
//
// Files such as model-1 and model-2, written at even intervals, can be either. They count as shards if the
// script printed nothing between them. They also count as shards if there has been a long pause since the
// first such file, because that pause is probably the real interval between saves.
func mayBeShard(last fileWrite, pauses []writePause) bool {
	previous := pauses[len(pauses)-1]
	if previous.series != last.series {
		return false
	}
	wasSilent := previous.printedAt.Equal(last.printedAt)
	seriesStart := slices.IndexFunc(pauses, func(pause writePause) bool { return pause.series == last.series })
	isLong := func(pause writePause) bool { return pause.duration >= crashDetectionWindow }
	return wasSilent || slices.ContainsFunc(pauses[seriesStart:], isLong)
}

// detectContinuousWriter reports whether the script writes small files all the time, and returns its longest
// recent pause if so.
//
// Such a script may never stay quiet for defaultQuietPeriod, and would then never get a snapshot. The caller
// waits for half of longestPause instead.
func detectContinuousWriter(writes []fileWrite) (longestPause time.Duration, isContinuous bool) {
	for i, pause := range slices.Backward(pausesBetween(writes)) {
		longestPause = max(longestPause, pause.duration)
		if longestPause > 2*defaultQuietPeriod || writes[i+1].size >= largeFileBytes {
			return 0, false
		}
		if writes[len(writes)-1].endedAt.Sub(pause.endedAt) > continuousWriteDuration {
			return longestPause, true
		}
	}
	return longestPause, len(writes) == maxRememberedWrites
}
