package slurm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/userland"
)

const (
	pollInterval = 100 * time.Millisecond
	// stopArrivesWithin is how long the other nodes wait for the daemon's stop after the script has failed. If they
	// exited at once, one of them could be blamed for the failure.
	stopArrivesWithin = 15 * time.Second
	finishAttempts    = 5
	exitSignals       = 128
	exitTerminated    = exitSignals + int(syscall.SIGTERM)

	// controllerVariable names the node that runs the script, and startVariable has the job's start in Unix seconds.
	controllerVariable = "DEKUPER_SLURM_CONTROLLER"
	startVariable      = "SLURM_JOB_START_TIME"
)

// node is this worker's part of the job.
type node struct {
	job
	root paths.Root
	// stopping is done once the worker's command has been sent SIGTERM.
	stopping context.Context
	finished chan int
	// work is read-locked for each open request, so that locking it waits for all tasks and steps.
	work    sync.RWMutex
	copying sync.Mutex

	lock     sync.Mutex // lock guards the fields below.
	running  []step
	nextStep int
}

// sbatch runs a batch script on the first worker, and serves srun on all of them until the script has ended.
func sbatch(root paths.Root, words []string) (int, error) {
	given, script, err := parseOptions(words)
	if err != nil || len(script) == 0 {
		return 2, cmp.Or(err, errors.New("usage: "+sbatchCommand+" [OPTIONS] COMMAND"))
	}
	stopping, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	n := &node{job: currentJob(given), root: root, stopping: stopping, finished: make(chan int, 1)}
	rank := min(max(0, envCount("NODE_RANK")), len(n.hosts)-1)
	if err := n.enterJob(rank); err != nil {
		return 1, err
	}
	defer provideSiteFolders(root)()
	if err := n.listen(n.hosts[rank]); err != nil {
		return 1, fmt.Errorf("cannot serve srun: %w", err)
	}
	var exitCode int
	if rank == 0 {
		exitCode, err = n.runScript(script)
	} else {
		exitCode = n.awaitScript()
	}
	if exitCode == exitTerminated {
		n.isStoppingSoon()
	}
	if stopping.Err() != nil {
		n.work.Lock() // The shell dies at once, but its tasks may still be saving.
	} else if rank == 0 {
		n.dismissNodes(exitCode)
	}
	return exitCode, err
}

// isStoppingSoon tells whether this worker is being stopped. A stop reaches processes and workers at slightly
// different times, so it waits a moment.
func (n *node) isStoppingSoon() bool {
	select {
	case <-n.stopping.Done():
		return true
	case <-time.After(3 * time.Second):
		return false
	}
}

// enterJob gives this process the environment that the script and the tasks inherit.
func (n *node) enterJob(rank int) error {
	folder, err := os.Getwd()
	if err != nil {
		return err
	}
	env := n.variables(rank)
	env.set(cmp.Or(os.Getenv("SLURM_SUBMIT_DIR"), folder), "SLURM_SUBMIT_DIR")
	env.set(n.root.Temporary(), "SLURM_TMPDIR")
	env.set(cmp.Or(os.Getenv("TMPDIR"), n.root.Temporary()), "TMPDIR")
	env.set(time.Now().Unix(), startVariable)
	env.set(n.hosts[0], controllerVariable)
	env.set(commandFolder(n.root)+":"+os.Getenv("PATH"), "PATH")
	for name, value := range env {
		_ = os.Setenv(name, value)
	}
	// A script for Slurm expects torchrun's own defaults. With ours, a torchrun on one node would wait for the others.
	for _, name := range []string{"PET_NNODES", "PET_NODE_RANK", "PET_NPROC_PER_NODE", "PET_MASTER_ADDR"} {
		_ = os.Unsetenv(name)
	}
	return nil
}

func (n *node) listen(host string) error {
	token, err := os.ReadFile(n.root.PeerToken())
	if err != nil {
		return err
	}
	if net.ParseIP(host) == nil { // Only pods without a network of their own are known by an address.
		host = ""
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(host, port))
	if err != nil {
		return err
	}
	go func() {
		for {
			if conn, err := listener.Accept(); err == nil {
				go n.serve(conn, token)
			} else {
				time.Sleep(pollInterval)
			}
		}
	}()
	return nil
}

func (n *node) serve(conn net.Conn, token []byte) {
	defer conn.Close()
	if !isPeer(conn, token) || !n.work.TryRLock() {
		return
	}
	defer n.work.RUnlock()
	c := newConnection(conn)
	request, err := c.receive()
	switch request.Ask {
	case askReady:
		err = c.send(message{})
	case askStep:
		err = n.holdStep(c, request.Options)
	case askFiles:
		err = n.receiveFiles(c, request.Files)
	case askTask:
		err = n.runTask(c, request.Task)
	case askFinish:
		err = c.send(message{})
		select {
		case n.finished <- request.ExitCode:
		default:
		}
	}
	if err != nil {
		c.send(message{Problem: err.Error()})
	}
}

// holdStep waits until a step fits, and reserves its resources for as long as its srun lives.
func (n *node) holdStep(c *connection, given options) error {
	placed, err := n.reserve(given)
	for ; errors.Is(err, errBusy) && n.stopping.Err() == nil; placed, err = n.reserve(given) {
		time.Sleep(pollInterval)
	}
	if err != nil {
		return err
	}
	if c.send(message{Step: placed, Env: currentEnvironment()}) == nil {
		c.receive()
	}
	n.lock.Lock()
	defer n.lock.Unlock()
	n.running = slices.DeleteFunc(n.running, func(other step) bool { return other.ID == placed.ID })
	return nil
}

func (n *node) reserve(given options) (step, error) {
	n.lock.Lock()
	defer n.lock.Unlock()
	placed, err := n.place(given, n.running)
	if err == nil {
		placed.ID = n.nextStep
		n.running, n.nextStep = append(n.running, placed), n.nextStep+1
	}
	return placed, err
}

// runScript starts the script once all nodes have finished their setup.
func (n *node) runScript(words []string) (int, error) {
	for _, host := range n.hosts[1:] {
		for n.stopping.Err() == nil && tell(n.root, host, message{Ask: askReady}) != nil {
			time.Sleep(pollInterval)
		}
	}
	if n.stopping.Err() != nil {
		return exitTerminated, nil
	}
	script := exec.Command(words[0], words[1:]...)
	script.Stdout, script.Stderr = os.Stdout, os.Stderr
	if err := script.Run(); script.ProcessState == nil {
		return userland.NotFound, fmt.Errorf("cannot start the script: %w", err)
	}
	return exitCodeOf(script.ProcessState), nil
}

func (n *node) awaitScript() (exitCode int) {
	select {
	case <-n.stopping.Done():
		return exitTerminated
	case exitCode = <-n.finished:
	}
	if exitCode != 0 {
		select {
		case <-n.stopping.Done():
			return exitTerminated
		case <-time.After(stopArrivesWithin):
		}
	}
	return exitCode
}

func (n *node) dismissNodes(exitCode int) {
	var all sync.WaitGroup
	for _, host := range n.hosts[1:] {
		all.Go(func() {
			for range finishAttempts {
				if tell(n.root, host, message{Ask: askFinish, ExitCode: exitCode}) == nil {
					return
				}
				time.Sleep(time.Second)
			}
			fmt.Fprintf(os.Stderr, "dekuper: Could not tell %s that the script has ended.\n", host)
		})
	}
	all.Wait()
}

func exitCodeOf(state *os.ProcessState) int {
	if status := state.Sys().(syscall.WaitStatus); status.Signaled() {
		return exitSignals + int(status.Signal())
	}
	return state.ExitCode()
}
