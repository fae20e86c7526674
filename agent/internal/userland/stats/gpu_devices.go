package stats

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Device is a GPU or a MIG slice, as the driver describes it. Fields that could not be measured are empty.
type Device struct {
	UUID      string `json:"uuid,omitempty"`
	Name      string `json:"name,omitempty"`
	MemoryMiB int64  `json:"memoryMiB,omitempty"`
	IsSlice   bool   `json:"isSlice,omitempty"`
	// Capability is the compute capability, such as 8.9.
	Capability float64 `json:"capability,omitempty"`
	Limits
}

// These patterns match the lines of `nvidia-smi -L`, which lists each GPU followed by its MIG slices.
var (
	gpuLinePattern = regexp.MustCompile(`^GPU \d+: (.*) \(UUID: (GPU-[^)]+)\)`)
	migLinePattern = regexp.MustCompile(`\(UUID: (MIG-[^)]+)\)`)
)

// listDevices returns the container's MIG slices, or its GPUs if there are no slices. The result has no
// duplicates.
func listDevices(ctx context.Context) ([]Device, error) {
	list, err := runNvidiaSMI(ctx, "-L")
	if err != nil {
		return nil, err
	}
	rows, err := runNvidiaSMI(ctx, queryOf("uuid,memory.total")...)
	if err != nil {
		return nil, err
	}
	memoryMiB := map[string]int64{}
	for row := range strings.Lines(rows) {
		uuid, total, _ := strings.Cut(row, ",")
		memoryMiB[uuid] = number(total)
	}
	limits := map[string]Limits{}
	for _, row := range readLimits() {
		limits[row.uuid] = row.Limits
	}
	capabilities := readCapabilities(ctx)
	assigned := assignedUUIDs()
	var gpus, migSlices []Device
	var gpu Device
	isAssigned := false
	for line := range strings.Lines(list) {
		if found := gpuLinePattern.FindStringSubmatch(line); found != nil {
			gpu = Device{UUID: found[2], Name: found[1], MemoryMiB: memoryMiB[found[2]], Limits: limits[found[2]]}
			gpu.Capability = capabilities[gpu.UUID]
			isAssigned = assigned == nil || slices.Contains(assigned, gpu.UUID)
			if isAssigned && !slices.Contains(gpus, gpu) {
				gpus = append(gpus, gpu)
			}
		} else if found := migLinePattern.FindStringSubmatch(line); found != nil && isAssigned {
			slice := Device{UUID: found[1], Name: gpu.Name, IsSlice: true, Capability: gpu.Capability, Limits: gpu.Limits}
			migSlices = append(migSlices, slice)
		}
	}
	if len(migSlices) > 0 {
		return migSlices, nil
	}
	return gpus, nil
}

// readCapabilities returns the GPUs' compute capabilities by UUID. It asks for nothing else, because drivers
// before 510 refuse a whole query that names this field.
func readCapabilities(ctx context.Context) map[string]float64 {
	capabilities := map[string]float64{}
	rows, _ := runNvidiaSMI(ctx, queryOf("uuid,compute_cap")...)
	for row := range strings.Lines(rows) {
		uuid, text, _ := strings.Cut(row, ",")
		if capability, err := strconv.ParseFloat(strings.TrimSpace(text), 64); err == nil && capability >= 1 && capability < 100 {
			capabilities[uuid] = capability
		}
	}
	return capabilities
}

// assignedUUIDs returns the GPU UUIDs in CUDA_VISIBLE_DEVICES, or nil if there are none. This variable
// assigns GPUs to a pod that runs without a container, but nvidia-smi ignores it and lists all of the
// machine's GPUs.
func assignedUUIDs() []string {
	if visible := os.Getenv("CUDA_VISIBLE_DEVICES"); strings.HasPrefix(visible, "GPU-") {
		return strings.Split(visible, ",")
	}
	return nil
}

// queryOf returns the nvidia-smi arguments for printing the given fields, with one row per GPU in the pod.
func queryOf(fields string) []string {
	arguments := []string{"--query-gpu=" + fields, "--format=csv,noheader,nounits"}
	if assigned := assignedUUIDs(); assigned != nil {
		arguments = append(arguments, "--id="+strings.Join(assigned, ","))
	}
	return arguments
}

// listDeviceFiles returns an empty Device for each GPU or slice that has device files.
func listDeviceFiles(root string) ([]Device, error) {
	paths, _ := filepath.Glob(filepath.Join(root, "dev", "nvidia[0-9]*"))
	for _, path := range paths {
		device, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		device.Close()
	}
	// MIG slices share their GPU's device file, so count them by their capability files. Each slice has two.
	sliceFiles, _ := filepath.Glob(filepath.Join(root, "dev", "nvidia-caps", "*"))
	return make([]Device, max(len(paths), len(sliceFiles)/2)), nil
}
