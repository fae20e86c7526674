package sealed

// restorePhase says how far a restore or rollback has come:
//
//	phaseIdle -> phaseUnpacking -> phaseAwaitingCommand -> phaseIdle
//
// A checkpoint or volume has no command to wait for. The home and temporary folders are unpacked by their output,
// and only wait. Another restore or rollback may begin in any phase.
type restorePhase int

const (
	phaseIdle restorePhase = iota
	// phaseUnpacking lasts while chunks are missing, and after an error. The folder is incomplete, so Freeze
	// refuses it.
	phaseUnpacking
	// phaseAwaitingCommand means that all files are on disk, and RecordCommandStart has yet to finish them.
	phaseAwaitingCommand
)

// restoreState is the progress of a restore or rollback, which takes many calls. Only its methods change the phase.
type restoreState struct {
	phase restorePhase
	// job identifies what is being unpacked.
	job string
	// noRoomFor is Restored.NoRoomFor, as measured when the job began.
	noRoomFor int64
	// pending is set in phaseAwaitingCommand, and nil in phaseIdle. It outlasts the beginning of another job,
	// because listings need its deletions, and a second rollback takes over its restored inputs.
	pending *pendingRestore
}

// pendingRestore is what remains of a restore or rollback until the command starts. It has to wait for the
// setup script, which may need deleted inputs, and which changes the dates of folders.
type pendingRestore struct {
	entries []*restoredEntry
	// folders and deleted describe the Folder's working folder.
	folders map[string]treeFolder
	deleted []string
	// lostInputs holds the paths that RestoreInputs must bring back, and reopened the trees that it has done.
	lostInputs, reopened map[string]bool
}

func (s *restoreState) isUnpacking() bool { return s.phase == phaseUnpacking }

// isResuming reports whether an earlier call has left this job unfinished.
func (s *restoreState) isResuming(job string) bool { return s.isUnpacking() && s.job == job }

func (s *restoreState) beginUnpacking(job string) { s.phase, s.job = phaseUnpacking, job }

func (s *restoreState) finishUnpacking() {
	s.phase, s.job = phaseIdle, ""
	if s.pending != nil {
		s.phase = phaseAwaitingCommand
	}
}

// setPending leaves work for the command's start. It does not end phaseUnpacking.
func (s *restoreState) setPending(pending *pendingRestore) {
	s.pending = pending
	if s.phase == phaseIdle {
		s.phase = phaseAwaitingCommand
	}
}

// dropPending forgets that work, once it is done or its run has ended. It does not end phaseUnpacking either.
func (s *restoreState) dropPending() {
	s.pending = nil
	if s.phase == phaseAwaitingCommand {
		s.phase = phaseIdle
	}
}
