package stats

import (
	"context"
	"os/exec"
	"strings"
	"time"
)

// GPU is what one GPU does at one moment.
type GPU struct {
	Name             string `json:"name"`
	LoadPercent      int64  `json:"loadPercent"`
	MemoryBytes      int64  `json:"memoryBytes"`
	MemoryLimitBytes int64  `json:"memoryLimitBytes"`
	IsLoadUnknown    bool   `json:"isLoadUnknown,omitempty"` // The driver prints [N/A].
	Limits
}

const gpuAnswersWithin = 5 * time.Second

// readGPUs runs nvidia-smi, which the container runtime provides with the driver. Without it, the result is empty.
func readGPUs() []GPU {
	limits := make(chan []limitsRow, 1)
	go func() { limits <- readLimits() }()
	ctx, cancel := context.WithTimeout(context.Background(), gpuAnswersWithin)
	defer cancel()
	text, err := exec.CommandContext(ctx, "nvidia-smi", queryOf("name,utilization.gpu,memory.used,memory.total")...).Output()
	rows := <-limits
	if err != nil {
		return nil
	}
	gpus := parseGPUs(string(text))
	if len(rows) == len(gpus) {
		for i, row := range rows {
			gpus[i].Limits = row.Limits
		}
	}
	return gpus
}

func parseGPUs(text string) []GPU {
	var gpus []GPU
	for line := range strings.Lines(text) {
		if cells := strings.Split(line, ", "); len(cells) == 4 {
			gpus = append(gpus, GPU{
				Name: cells[0], LoadPercent: number(cells[1]), MemoryBytes: number(cells[2]) << 20, MemoryLimitBytes: number(cells[3]) << 20,
				IsLoadUnknown: strings.HasPrefix(cells[1], "["),
			})
		}
	}
	return gpus
}
