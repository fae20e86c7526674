package container

import (
	"encoding/json"
	"os"
	"time"

	"dekuper.io/agent/internal/hang"
	"dekuper.io/agent/internal/incidents"
	"dekuper.io/agent/internal/unsaved"
	"dekuper.io/agent/internal/userland/stats"
	"dekuper.io/agent/internal/userland/torchcheck"
)

// The helper container sends these queries to `agent run`, the agent's process in the task's container,
// because they cannot be handled from outside that container.
const (
	queryDiskUsage        = "disk"
	queryTorchFault       = "torch"
	queryClearCaches      = "clear"
	queryKillAll          = "kill"
	queryClean            = "clean"
	queryPrivateLayout    = "layout"
	queryUnsavedFiles     = "unsaved"
	queryVolumeKeys       = "volume-keys"
	queryMappedFiles      = "mapped"
	queryLeftovers        = "leftovers"
	queryRedirectedErrors = "errors"
	querySharedMemory     = "shm"
	queryPause            = "pause"
	queryWarn             = "warn"
	queryInterrupted      = "interrupted"
	queryKilledSaving     = "cut"
	queryHurry            = "hurry"
	queryWriteCounters    = "written"
	queryGPUIDs           = "gpus"
	queryLook             = "look"
	queryStacks           = "stacks"
	queryCrashes          = "crashes"
	queryBlockedExits     = "blocked-exits"
	queryEndBlockedExits  = "end-exits"
	queryInventory        = "inventory"
)

// Queries that may walk through millions of files get a longer timeout than the others.
const (
	queryTimeout     = 10 * time.Second
	diskQueryTimeout = 5 * time.Minute
)

// MeasureDiskUsage returns how much disk space the container's files take.
func (c *Container) MeasureDiskUsage() (use stats.DiskUsage, err error) {
	err = c.query(queryDiskUsage, diskQueryTimeout, &use)
	return use, err
}

// SharedMemoryUse returns when the container's /dev/shm was last filled.
func (c *Container) SharedMemoryUse() (use incidents.SharedMemoryUse) {
	_ = c.query(querySharedMemory, queryTimeout, &use) // A container that has ended cannot say.
	return use
}

// GPUIDs returns the value by which the container runtime was told to add the container's GPUs. Only the
// kubelet and the runtime can have set it, as long as no program of the image has run.
func (c *Container) GPUIDs() (ids string) {
	_ = c.query(queryGPUIDs, queryTimeout, &ids) // Without an answer, the GPU is not shared.
	return ids
}

// ClearCaches deletes the download caches that would outlive the run.
func (c *Container) ClearCaches() error {
	return c.query(queryClearCaches, diskQueryTimeout, &struct{}{})
}

// Kill ends all processes of the container at once, without a grace period.
func (c *Container) Kill() error { return c.query(queryKillAll, 2*killPatience, &struct{}{}) }

// Hurry gives the task's command no more than its grace period, even if it is still saving.
func (c *Container) Hurry() { _ = c.query(queryHurry, queryTimeout, &struct{}{}) }

// query sends a query to the task's container and decodes the reply. It returns ErrGone if the container is
// not ready.
func (c *Container) query(question string, timeout time.Duration, answer any) error {
	select {
	case <-c.Ready:
	default:
		return ErrGone
	}
	return c.roundTrip(Order{Question: question}, timeout, answer)
}

func (c *Container) roundTrip(order Order, timeout time.Duration, answer any) error {
	command, err := c.Start(order)
	if err != nil {
		return err
	}
	defer command.Close()
	command.SetDeadline(time.Now().Add(timeout))
	return json.NewDecoder(command).Decode(answer)
}

// answer handles a query from the helper container. It starts no process, so it works even when the task has
// reached its process limit.
func (f *first) answer(c command) {
	defer closeAll(c.orders, c.streams)
	var answer any = struct{}{}
	switch c.Question {
	case queryDiskUsage:
		answer = f.disk.Measure()
	case queryPrivateLayout:
		answer = privateLayoutOf(f.root)
	case queryUnsavedFiles:
		answer = unsaved.Find(f.root, c.Search, unsaved.WrittenBytes()-f.writtenBefore.Load())
	case queryVolumeKeys:
		answer = unsaved.VolumeKeys(f.root)
	case queryTorchFault:
		answer = torchcheck.Read(f.root.TorchReport()).Reason
	case queryMappedFiles:
		answer = findMappedFiles()
	case queryLeftovers:
		answer = f.findLeftovers()
	case queryRedirectedErrors:
		answer = incidents.FindRedirectedErrors([]string{f.root.Input(), f.root.Output()}, c.Since)
	case querySharedMemory:
		answer = f.shm.Use()
	case queryPause:
		f.pauses.serve(c)
		return
	case queryWarn:
		signals := f.taskEnding.Load()
		answer = signals != nil && signals.warn()
	case queryInterrupted:
		if signals := f.taskEnding.Load(); signals != nil {
			_, answer = signals.history()
		}
	case queryKilledSaving:
		signals := f.taskEnding.Load()
		answer = signals != nil && signals.hasCutSave.Load()
	case queryHurry:
		if signals := f.taskEnding.Load(); signals != nil {
			signals.isUrgent.Store(true)
		}
	case queryWriteCounters:
		answer = countAllWrites()
	case queryGPUIDs:
		answer = os.Getenv("NVIDIA_VISIBLE_DEVICES")
	case queryLook:
		answer = f.progress.Look(taskProcesses(f.root.Agent()), f.exitingPIDs(), f.pauses.generation(), !isUnconfined())
	case queryStacks:
		answer = hang.Stacks(taskProcesses(f.root.Agent()))
	case queryCrashes:
		answer = f.exits.Crashes()
	case queryBlockedExits:
		answer = f.describeBlockedExits(c.Since)
	case queryEndBlockedExits:
		f.endBlockedExits(c.Since)
	case queryInventory:
		answer = f.takeInventory(c.Env)
	case queryClean:
		answer = f.clean()
	case queryKillAll:
		killEverything()
	case queryClearCaches:
		// This empties the cache volume. The error is expected, because the mount point cannot be removed.
		os.RemoveAll(f.root.Caches())
	}
	json.NewEncoder(c.streams).Encode(answer)
}
