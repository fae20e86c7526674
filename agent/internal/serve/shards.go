package serve

import (
	"fmt"

	"dekuper.io/agent/internal/sealed"
)

// shardNotices returns the log lines for a restore that omitted files, or included more than was asked for.
func shardNotices(restored sealed.Restored) (notices []string) {
	if restored.KeptWhole != "" {
		notices = append(notices, fmt.Sprintf("`shards: own` does not apply to %q: torch.distributed.checkpoint "+
			"saves each replicated value in only one rank's file, so every worker gets all of them.", restored.KeptWhole))
	}
	if len(restored.Omitted) == 0 {
		return notices
	}
	files := fmt.Sprintf("%q", restored.Omitted[0])
	if more := len(restored.Omitted) - 1; more > 0 {
		files += fmt.Sprintf(" and %d more", more)
	}
	if restored.NoRoomFor > 0 {
		return append(notices, fmt.Sprintf("This machine has no room for the other workers' %d GiB of the checkpoint, "+
			"so this worker lacks their shards: %s. They are still saved. If it needs them, as torch.distributed.checkpoint "+
			"does, resume with `resources.storage` at the size of the whole checkpoint.", restored.NoRoomFor>>30, files))
	}
	return append(notices, fmt.Sprintf("With `shards: own`, this worker lacks the other workers' shards: %s. "+
		"If it needs them, resume without that setting.", files))
}
