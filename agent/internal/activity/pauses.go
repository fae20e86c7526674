package activity

import (
	"slices"
	"time"
)

const (
	// A save counts as complete after so long without a write: in general, and after the file with which earlier saves ended.
	usualRest, shortRest = 2 * time.Second, 400 * time.Millisecond
	// A busy disk or a slow rank may hold up a save for this much longer than usual.
	longestStall = 30 * time.Second
	// A script that has not rested in this time never does, so half of its longest pause must do.
	restlessSpan = 8 * time.Second
	// The number of a series' earlier writes that predict what follows the next one.
	precedents = 3
)

// pause is the time without writes that followed a file.
type pause struct {
	series    string
	length    time.Duration
	ended     time.Time
	printedAt time.Time // Of the last output before that file.
}

// position is where the last write lies in a save, to judge by earlier ones.
type position int

const (
	unseen position = iota
	inMiddle
	atEnd
)

func pausesOf(writes []write) []pause {
	if len(writes) == 0 {
		return nil
	}
	pauses, next := make([]pause, len(writes)-1), writes[len(writes)-1].began
	for at := range slices.Backward(pauses) {
		pauses[at] = pause{writes[at].series, max(0, next.Sub(writes[at].ended)), next, writes[at].printedAt}
		next = earliest(next, writes[at].began)
	}
	return pauses
}

func (h *history) pauses() []pause {
	all := slices.Concat(h.earlier, pausesOf(h.saves))
	return all[max(0, len(all)-maxWrites):]
}

// restAfter returns how long nothing must be written after a file before its save counts as complete.
func restAfter(last write, pauses []pause) (time.Duration, position) {
	return restWithSlack(last, pauses, usualRest)
}

// restWithSlack is restAfter with a given allowance for delays in the middle of a save.
func restWithSlack(last write, pauses []pause, slack time.Duration) (time.Duration, position) {
	var same []time.Duration
	var longest, longestSinceSame time.Duration
	for at := len(pauses) - 1; at >= 0 && len(same) < precedents; at-- {
		if longest = max(longest, pauses[at].length); pauses[at].series == last.series {
			same, longestSinceSame = append(same, pauses[at].length), longest
		}
	}
	switch {
	case len(same) == 0 || longestSinceSame < shortRest:
	case slices.Max(same) < longestSinceSame/2:
		return min(3*slices.Max(same)+slack, longestSinceSame/2), inMiddle
	case last.size >= largeBytes && slices.Min(same) < longestDoubt && mayBeShard(last, pauses):
	case slices.Min(same) >= min(longestSinceSame/2, 2*shortRest):
		return min(shortRest, slices.Min(same)/2), atEnd
	}
	return usualRest, unseen
}

// mayBeShard reports whether a series of large files with even pauses may be one save: the script is silent between them, or has
// made a much longer pause since the series began.
func mayBeShard(last write, pauses []pause) bool {
	first := slices.IndexFunc(pauses, func(one pause) bool { return one.series == last.series })
	previous := pauses[len(pauses)-1]
	return previous.series == last.series &&
		(previous.printedAt.Equal(last.printedAt) || slices.ContainsFunc(pauses[first:], func(one pause) bool { return one.length >= longestDoubt }))
}

// restlessPause returns the longest recent pause of a script that writes small files all the time.
func restlessPause(writes []write) (longest time.Duration, isRestless bool) {
	for at, one := range slices.Backward(pausesOf(writes)) {
		if longest = max(longest, one.length); longest > 2*usualRest || writes[at+1].size >= largeBytes {
			return 0, false
		}
		if writes[len(writes)-1].ended.Sub(one.ended) > restlessSpan {
			return longest, true
		}
	}
	return longest, len(writes) == maxWrites
}
