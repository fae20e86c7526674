package activity

// reason names the heuristic that decided an estimate's phase.
type reason string

// These reasons apply both while the command runs and after it has exited.
const (
	// reasonPartialFiles means that a file is still being written or looks truncated. This is direct evidence
	// of an incomplete save, so it overrides every heuristic that is based on timing.
	reasonPartialFiles reason = "PartialFiles"

	// reasonBetweenRoutineWrites means that the script updates several small files in each step, such as a
	// row of results and a progress counter, and has written only some of them. A snapshot would capture
	// files that disagree with each other.
	reasonBetweenRoutineWrites reason = "BetweenRoutineWrites"

	// reasonSaveDeleted means that a large file was just removed. Some scripts delete their old checkpoint
	// before they write the new one, and a snapshot in between would contain neither.
	reasonSaveDeleted reason = "SaveDeleted"

	// reasonStalled means that the next file of a save is overdue, and the command has printed nothing to
	// show that it went back to work. A busy disk or a slow rank may be holding up the save.
	reasonStalled reason = "Stalled"

	// reasonNoSavePending means that the script has saved nothing, has declared its last save complete, or
	// exited well after its last write.
	reasonNoSavePending reason = "NoSavePending"

	// reasonLastFileWritten means that the file just written is usually the last of a save. For a script that
	// writes continuously, it means that the script is in one of its longer pauses.
	reasonLastFileWritten reason = "LastFileWritten"

	// reasonNoPrecedent means that earlier saves do not show whether more files will follow. This is typical
	// of a script's first save.
	reasonNoPrecedent reason = "NoPrecedent"
)

// reasonRecentWrite means that a running command wrote a file so recently that another file of the same save
// may follow. quietPeriodAfter decides how long to wait.
const reasonRecentWrite reason = "RecentWrite"

// These reasons apply only after the command has exited.
const (
	// reasonSucceeded means that the command ran to completion, so its files are trusted whatever they look
	// like.
	reasonSucceeded reason = "Succeeded"

	// reasonConfirmedByScript means that the script declared its last save complete, which is more reliable
	// than any guess from timing.
	reasonConfirmedByScript reason = "ConfirmedByScript"

	// reasonAbandonedOnSigterm means that SIGTERM arrived between two files of a save, and no model file
	// followed. Other files do not complete the save, because another process may write a summary on SIGTERM.
	reasonAbandonedOnSigterm reason = "AbandonedOnSigterm"

	// reasonSavedBySignalHandler means that the command caught SIGTERM, wrote files, and exited without being
	// killed. Nothing cut the handler short, so the save is complete.
	reasonSavedBySignalHandler reason = "SavedBySignalHandler"

	// reasonMoreFilesExpected means that the command exited soon after writing a file that usually comes in
	// the middle of a save.
	reasonMoreFilesExpected reason = "MoreFilesExpected"

	// reasonWroteAfterSigterm means that a write ended just after SIGTERM, and no more files were expected.
	// This is only weak evidence of a complete save, so it does not apply to a script that normally confirms
	// its saves with dekuper-commit.
	reasonWroteAfterSigterm reason = "WroteAfterSigterm"

	// reasonNoModelWritten means that the last files before the exit were small and in no tensor format. They
	// are more likely reports than the beginning of a checkpoint.
	reasonNoModelWritten reason = "NoModelWritten"

	// reasonInterruptedOverwrite means that a signal ended the command just after it replaced a file of an
	// earlier save. A mix of old and new files would load without an error, so a restart would never fall
	// back to the previous snapshot. The save is therefore treated as incomplete.
	reasonInterruptedOverwrite reason = "InterruptedOverwrite"

	// reasonTooCostlyToRerun means that a long run failed on its own just after what seems to be its first
	// save. The agent assumes that the save is complete and that later code failed, because discarding the
	// save would mean repeating the whole run.
	reasonTooCostlyToRerun reason = "TooCostlyToRerun"
)
