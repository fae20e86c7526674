package task

import (
	"fmt"

	"dekuper.io/agent/internal/incidents"
)

const (
	// lastOutputBytes is how much of a failed command's output may explain its failure.
	lastOutputBytes = 8 << 10
	// maxMissedIncidents leaves room in the result for the other kinds of incidents.
	maxMissedIncidents = 3
	// deletedInput is a reason for incidents.NotRun.
	deletedInput = "deleted-input"
)

// missedInputs returns the inputs that a failed command has reported missing, because it had deleted them before its
// restart. areRecalled is true if another restart brings them back.
func (a *Attempts) missedInputs(exitCode int, told string) (found incidents.List, areRecalled bool) {
	// Another worker may have failed on the same input a moment earlier.
	if exitCode == 0 || exitCode > exitSignals && told == "" || told != "" && told != Peer {
		return nil, false
	}
	output := make([]byte, lastOutputBytes)
	length, _ := a.log.Read(a.log.Begin(max(a.outputBeganAt.Load(), a.log.size()-lastOutputBytes)), output)
	paths, areRecalled := a.FindMissedInputs(string(output[:length]))
	for _, path := range paths[:min(len(paths), maxMissedIncidents)] {
		found.Add(incidents.Incident{Kind: incidents.NotRun, Reason: deletedInput, Path: a.mask.Redact(path)})
	}
	if areRecalled {
		names := fmt.Sprintf("%q", a.mask.Redact(paths[0]))
		if len(paths) > 1 {
			names += fmt.Sprintf(" and %d more", len(paths)-1)
		}
		a.log.writeNotice("The command needs " + names + ", which it had deleted or moved. It restarts with the original input.")
	}
	return found, areRecalled
}
