package container

import (
	"encoding/json"
	"os"
	"time"

	"dekuper.io/agent/internal/unsaved"
	"dekuper.io/agent/internal/userland/stats"
	"dekuper.io/agent/internal/userland/torchcheck"
)

// Questions that only a process of the task's container can answer.
const (
	queryDiskUsage    = "disk"
	queryTorchFault   = "torch"
	queryClearCaches = "clear"
	queryKillAll  = "kill"
	queryPrivateLayout  = "layout"
	queryUnsavedFiles = "unsaved"
)

// Maximum time for an answer. Counting a disk with millions of files takes longer than the others.
const (
	queryTimeout = 10 * time.Second
	diskQueryTimeout   = 5 * time.Minute
)

// Disk measures what the container has written.
func (c *Container) MeasureDiskUsage() (use stats.DiskUsage, err error) {
	err = c.query(queryDiskUsage, diskQueryTimeout, &use)
	return use, err
}

// ClearCaches deletes the download caches that would outlive the run.
func (c *Container) ClearCaches() error { return c.query(queryClearCaches, diskQueryTimeout, &struct{}{}) }

// Kill ends all processes of the container at once, without a grace period.
func (c *Container) Kill() error { return c.query(queryKillAll, 2*killPatience, &struct{}{}) }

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

// answer answers a question of the helper. It starts no process, so it works while the task uses all that it may have.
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
	case queryTorchFault:
		answer = torchcheck.Read(f.root.TorchReport()).Reason
	case queryKillAll:
		killEverything()
	case queryClearCaches:
		os.RemoveAll(f.root.Caches()) // It empties the volume, and fails only for the volume itself.
	}
	json.NewEncoder(c.streams).Encode(answer)
}
