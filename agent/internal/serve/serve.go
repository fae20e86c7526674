// Package serve is the agent in a pod's helper container. The daemon speaks to it over HTTP/2, as do the agents of the same run.
package serve

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"dekuper.io/agent/internal/commit"
	"dekuper.io/agent/internal/container"
	"dekuper.io/agent/internal/incidents"
	"dekuper.io/agent/internal/net/mesh"
	"dekuper.io/agent/internal/net/proxy"
	"dekuper.io/agent/internal/paths"
	"dekuper.io/agent/internal/remote"
	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/sessions"
	"dekuper.io/agent/internal/task"
)

// Time for open streams to end.
const lastWords = 3 * time.Second

const holderCheck = 50 * time.Millisecond

// server answers requests about the task's command and its folders.
type server struct {
	*task.Attempts
	root paths.Root
	log  *task.Log
	main *container.Container
	// addPrivate gives the output the home, temporary and root folders of `main`, which must be ready.
	addPrivate func()
	store      *sealed.Store
	mesh       *mesh.Mesh
	folders    map[string]*sealed.Folder
	inputs     sealed.Inputs
	callers    sessions.Set
	tunnel     tunnel
	saves      saves
	strays     foundStrays
	holders    atomic.Int32 // Open requests for `GET /events?hold=true`.

	lock       sync.Mutex  // Guards the fields below.
	key        *sealed.Key // nil before the first `POST /open`.
	peerToken  string
	partToken  string            // Lets the daemon move parts over TCP. "" before `PUT /direct`.
	shareToken string            // Lets other workers read parts, from `POST /share` until the next command starts.
	volumes    map[string]volume // By folder.
	warned     map[string]bool   // What the log has been told about snapshots.

	opened           openOrder // The last completed order. `Turn` guards it and the next fields.
	stage            int       // Counts the trees and folders that the last call of fill has reached.
	openedTrees      []string  // Roots.
	treesOpenedAt    time.Time
	cleanedFor       int      // The round.
	openedCheckpoint string   // Of the order that is being opened.
	rolledBack       string   // The same for its output.
	openedOutput     []string // The steps of openOutputs that are done.
}

// Serve returns when the kubelet ends the pod. peers is the TCP address for the agents of the same run.
func Serve(root paths.Root, peers string) error {
	terminate := make(chan os.Signal, 1)
	signal.Notify(terminate, syscall.SIGTERM, syscall.SIGINT)

	store, err := sealed.NewStore(root.Parts())
	if err != nil {
		return err
	}
	forDaemon, err := net.Listen("unix", root.DaemonSocket())
	if err != nil {
		return err
	}
	forPeers, err := mesh.Listen("tcp", peers)
	if err != nil {
		return err
	}
	log := &task.Log{}
	shellErrors := &incidents.ShellErrors{}
	mask := task.NewMask(io.MultiWriter(log, shellErrors))
	main, err := container.Await(root.MainSocket(), mask)
	if err != nil {
		return err
	}
	s := &server{
		Attempts: task.NewAttempts(root, main, mask, log), root: root, log: log, store: store, main: main,
		mesh: &mesh.Mesh{Port: remote.Port}, warned: map[string]bool{},
		inputs: sealed.Inputs{Dir: root.Input()}, volumes: map[string]volume{},
		folders: map[string]*sealed.Folder{
			"output":     sealed.NewOutput(root.Output(), root.Input()),
			"checkpoint": sealed.NewFolder(root.Checkpoint(), true),
		},
	}
	for _, folder := range s.folders {
		folder.Spare = root.Parts()
	}
	s.Borrowed, s.OnStart, s.OnTerm = s.folders["checkpoint"].Restorer.BorrowedBytes, s.beginAttempt, s.beforeTerm
	s.OnWarn, s.FindMissedInputs = s.beforeWarning, s.folders["output"].Restorer.RecallMissedInputs
	s.HoldSetupFilesWithin = s.folders["output"].Restorer.HoldSetupFilesWithin
	s.ShellErrors = shellErrors
	s.OnEnd = func() { s.reportUnsaved(true) }
	s.addPrivate = sync.OnceFunc(func() {
		s.folders["output"].AddPrivate(main.Private...)
		s.folders["output"].AddStrays(main.RootDir)
	})
	s.strays.reset()
	s.saves.holds = map[string]heldFiles{}
	s.tunnel.socket = root.DaemonSocket()
	taskProxy := proxy.New(log, &s.Traffic)
	taskProxy.OnRefusal = s.RecordRefusal
	routes := http.NewServeMux()
	for pattern, answer := range map[string]handler{
		"GET /events":        s.events,
		"PUT /parts/{name}":  s.put,
		"POST /share":        s.share,
		"GET /shared/{name}": s.sendShared,
		"POST /fetch":        s.fetchFromPeer,
		"PUT /direct":        s.openDirect,
		"GET /keys":          s.tunnel.describe,
		"POST /tunnel":       s.tunnel.open,
		"POST /ssh":          s.admitSSH,
		"POST /open":         s.open,
		"POST /snapshot":     s.snapshot,
		"POST /freeze":       s.freeze,
		"POST /thaw":         s.thaw,
		"POST /start":        s.start,
		"POST /stop":         s.stop,
		"POST /extend":       s.extend,
		"GET /log":           s.readLog,
		"GET /peer":          s.reachPeer,
		"GET /canary":        reachCanary,
		"POST /isolated":     s.confirmPolicy,
		"GET /alive":         func(http.ResponseWriter, *http.Request) error { return nil },
		"POST /exec":         s.exec,
		"POST /dial":         dial,
		"GET /stats":         s.stats,
		"GET /stacks":        s.stacks,
		"POST /stacks":       s.logStacks,
		"PUT /mesh":          s.joinMesh,
		"GET /pipe":          s.mesh.Pipe,
		"GET /wishes":        s.mesh.Wishes,
		"PUT /gateway":       useGateway(taskProxy),
	} {
		routes.Handle(pattern, answer)
	}
	requests, endRequests := context.WithCancel(context.Background())
	defer endRequests()
	listener := &http.Server{
		Handler:     s.admit(routes),
		Protocols:   &http.Protocols{},
		BaseContext: func(net.Listener) context.Context { return requests },
	}
	listener.Protocols.SetHTTP1(true) // For simple requests.
	listener.Protocols.SetUnencryptedHTTP2(true)
	questions, err := net.Listen("unix", root.MeshSocket())
	if err != nil {
		return err
	}
	go s.mesh.Answer(questions)
	programs, err := net.Listen("unix", root.CommitSocket())
	if err != nil {
		return err
	}
	go commit.Serve(programs, s.answerProgram)
	failed := make(chan error, 2)
	go func() { failed <- listener.Serve(forDaemon) }()
	go func() { failed <- listener.Serve(forPeers) }()

	select {
	case err := <-failed:
		return err
	case <-terminate:
	}
	s.Evict()
	select {
	case <-main.Ready:
		<-main.Gone // The task may still write output.
	default:
	}
	// The daemon disconnects once it has the command's files. The kubelet's grace period bounds this wait.
	for state, _ := s.Now(); state.Attempt > 0 && s.holders.Load() > 0; {
		time.Sleep(holderCheck)
	}
	endRequests()
	patience, cancel := context.WithTimeout(context.Background(), lastWords)
	defer cancel()
	listener.Shutdown(patience)
	return nil
}

// refusal is an error with its HTTP status. Other errors get status 500.
type refusal struct {
	status int
	error
}

func refuse(status int, format string, values ...any) error {
	return refusal{status, fmt.Errorf(format, values...)}
}

// handler turns a function's error into an answer.
type handler func(w http.ResponseWriter, r *http.Request) error

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	err := h(w, r)
	if err == nil {
		return
	}
	status := http.StatusInternalServerError
	if refused := (refusal{}); errors.As(err, &refused) {
		status = refused.status
	} else if errors.Is(err, container.ErrGone) || errors.Is(err, task.ErrNotStarted) {
		status = http.StatusConflict
	}
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(map[string]string{"error": err.Error()})
}

func readJSON(r *http.Request, into any) error {
	if err := json.NewDecoder(r.Body).Decode(into); err != nil {
		return refuse(http.StatusBadRequest, "The body is not the JSON that %s takes: %w.", r.URL.Path, err)
	}
	return nil
}
