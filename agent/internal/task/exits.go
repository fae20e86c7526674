package task

import (
	"fmt"
	"sync"
	"time"

	"dekuper.io/agent/internal/incidents"
)

// These limits leave room in the result for the other kinds of incidents.
const maxCrashes, maxBlockedExits = 3, 1

// blockedExits has the programs that the agent has ended in this attempt, because they could not exit.
type blockedExits struct {
	lock  sync.Mutex
	ended incidents.List
}

func (b *blockedExits) take() (found incidents.List) {
	b.lock.Lock()
	defer b.lock.Unlock()
	found, b.ended = b.ended, nil
	return found[:min(len(found), maxBlockedExits)]
}

// EndBlockedExits ends the programs whose main script has been over for this long. The command goes on as if they had
// exited by themselves.
func (a *Attempts) EndBlockedExits(patience time.Duration) {
	before := time.Now().Add(-patience)
	a.blockedExits.lock.Lock()
	defer a.blockedExits.lock.Unlock()
	for _, one := range a.container.BlockedExits(before) {
		a.blockedExits.ended.Add(a.redacted(one))
	}
	a.container.EndBlockedExits(before)
}

// crashes returns the failures that a success would hide, and names them in the log, where a traceback may be missing.
func (a *Attempts) crashes(exitCode int, told string) (found incidents.List) {
	if exitCode != 0 || told != "" {
		return nil
	}
	for _, one := range a.container.Crashes() {
		found.Add(a.redacted(one))
	}
	found = found[:min(len(found), maxCrashes)]
	for _, one := range found {
		a.log.writeNotice(fmt.Sprintf("The command has exited with 0, but `%s` had failed, and nothing tested its exit code.", one.Command))
	}
	return found
}

func (a *Attempts) redacted(one incidents.Incident) incidents.Incident {
	for _, name := range []*string{&one.Command, &one.Script, &one.Error, &one.Place} {
		*name = a.mask.Redact(*name)
	}
	return one
}
