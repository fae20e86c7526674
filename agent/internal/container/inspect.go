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
	askDisk    = "disk"
	askTorch   = "torch"
	askToClear = "clear"
	askToKill  = "kill"
	askLayout  = "layout"
	askUnsaved = "unsaved"
)

// Maximum time for an answer. Counting a disk with millions of files takes longer than the others.
const (
	answerWithin = 10 * time.Second
	diskWithin   = 5 * time.Minute
)

// Disk measures what the container has written.
func (c *Container) Disk() (use stats.DiskUse, err error) {
	err = c.ask(askDisk, diskWithin, &use)
	return use, err
}

// ClearCaches deletes the download caches that would outlive the run.
func (c *Container) ClearCaches() error { return c.ask(askToClear, diskWithin, &struct{}{}) }

// Kill ends all processes of the container at once, without a grace period.
func (c *Container) Kill() error { return c.ask(askToKill, 2*killPatience, &struct{}{}) }

func (c *Container) ask(question string, within time.Duration, answer any) error {
	select {
	case <-c.Ready:
	default:
		return ErrGone
	}
	return c.request(Order{Question: question}, within, answer)
}

func (c *Container) request(order Order, within time.Duration, answer any) error {
	command, err := c.Start(order)
	if err != nil {
		return err
	}
	defer command.Close()
	command.SetDeadline(time.Now().Add(within))
	return json.NewDecoder(command).Decode(answer)
}

// answer answers a question of the helper. It starts no process, so it works while the task uses all that it may have.
func (f *first) answer(c command) {
	defer closeAll(c.orders, c.streams)
	var answer any = struct{}{}
	switch c.Question {
	case askDisk:
		answer = f.disk.Measure()
	case askLayout:
		answer = privateLayoutOf(f.root)
	case askUnsaved:
		answer = unsaved.Find(f.root, c.Search, unsaved.WrittenBytes()-f.writtenBefore.Load())
	case askTorch:
		answer = torchcheck.Read(f.root.TorchReport()).Reason
	case askToKill:
		killEverything()
	case askToClear:
		os.RemoveAll(f.root.Caches()) // It empties the volume, and fails only for the volume itself.
	}
	json.NewEncoder(c.streams).Encode(answer)
}
