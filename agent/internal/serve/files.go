package serve

import (
	"context"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"dekuper.io/agent/internal/cleanup"
	"dekuper.io/agent/internal/sealed"
	"dekuper.io/agent/internal/task"
)

type openOrder struct {
	Seed, Salt hexadecimal // Of the task's key. Empty: only `Trees` are opened.
	Trees      []keyedTree // In the inputs' folder, beside the tree `Inputs`.
	Inputs     string      // Root of a tree, "" for none.
	Checkpoint []string    // Roots by rank.
	// Owners has the Place that answers for each tree of the checkpoint. nil: this worker answers for all. OwnShards: see sealed.Share.
	Owners    []int
	OwnShards bool
	// Output has the root of what earlier attempts wrote at this Place, the command's NODE_RANK. nil: /output and the working folder stay as they are.
	Output  []string
	Place   int
	Rank    int // In the run: see sealed.Inputs.
	Volumes []volumeOrder
	// Round counts the runs in this pod. The next one gets its inputs, and empty folders for output and checkpoint.
	Round int
	// IsClean is true if this round must find nothing else of the one before.
	IsClean bool
	// Attempt is the attempt that needs the files. If it has started already, the files are not changed.
	Attempt int
	// Shares is true if other workers may fetch the chunks of these trees from this one.
	Shares bool

	inputs    keyedTree   // Has the key of `Inputs`.
	inherited []keyedTree // The outputs of earlier runs, which arrive among `Trees`.
}

type openResult struct {
	Missing []string `json:"missing"`
	Step    int      `json:"step,omitempty"`
	// Spoiled names what keeps the pod from being cleaned.
	Spoiled cleanup.Spoiled `json:"spoiled,omitempty"`
}

// keyedTree is a tree with a key of its own. All its paths begin with To. Without To, it stands for `Inputs`.
type keyedTree struct {
	Root, To   string
	Seed, Salt hexadecimal
}

func (t keyedTree) isInherited() bool { return t.To == sealed.InheritedFolder }

type hexadecimal []byte

func (h *hexadecimal) UnmarshalText(text []byte) (err error) {
	*h, err = hex.DecodeString(strings.TrimPrefix(string(text), "0x"))
	return err
}

func (s *server) put(w http.ResponseWriter, r *http.Request) error {
	err := s.store.Put(r.PathValue("name"), r.Body)
	if errors.Is(err, sealed.ErrWrongName) {
		return refuse(http.StatusUnprocessableEntity, "Part %s has other bytes than its name says.", r.PathValue("name"))
	}
	return err
}

func (s *server) open(w http.ResponseWriter, r *http.Request) error {
	var order openOrder
	if err := readJSON(r, &order); err != nil {
		return err
	}
	if at := slices.IndexFunc(order.Trees, func(tree keyedTree) bool { return tree.To == "" }); at >= 0 {
		order.inputs = order.Trees[at]
		order.Inputs, order.Trees = order.inputs.Root, slices.Delete(order.Trees, at, at+1)
	} else {
		order.inputs = keyedTree{Seed: order.Seed, Salt: order.Salt}
	}
	for _, tree := range order.Trees {
		if tree.isInherited() {
			order.inherited = append(order.inherited, tree)
		}
	}
	order.Trees = slices.DeleteFunc(order.Trees, keyedTree.isInherited)
	var key *sealed.Key
	if len(order.Seed) > 0 {
		var err error
		if key, err = s.learnKey(order); err != nil {
			return err
		}
	}
	s.Turn.Lock()
	defer s.Turn.Unlock()
	missing := []string{}
	state, _ := s.Now()
	switch {
	case order.Attempt > 0 && order.Attempt <= state.Attempt:
	case state.Phase != task.Running:
		if order.Shares {
			s.store.StartSharing()
		}
		lacking, err := s.fill(r.Context(), key, order)
		if spoiled := cleanup.Spoiled(""); errors.As(err, &spoiled) {
			return json.NewEncoder(w).Encode(openResult{Missing: missing, Spoiled: spoiled})
		} else if err != nil {
			return err
		}
		missing = append(missing, lacking...)
	case order.Inputs != s.opened.Inputs || !slices.Equal(order.Checkpoint, s.opened.Checkpoint):
		return refuse(http.StatusConflict, "The command runs, so its files cannot be replaced.")
	}
	return json.NewEncoder(w).Encode(openResult{Missing: missing, Step: s.stepOf(missing)})
}

// fill opens the trees of an order, or returns the names of missing parts. The inputs of a run are opened only once. Afterwards they belong
// to the commands, and the next attempt in this pod finds the changes of the previous one.
func (s *server) fill(ctx context.Context, key *sealed.Key, order openOrder) (missing []string, err error) {
	s.stage = 0
	for at, tree := range order.Trees {
		s.stage++
		if slices.Contains(s.openedTrees, tree.Root) {
			continue
		}
		treeKey, err := sealed.NewKey(tree.Seed, tree.Salt)
		if err != nil {
			return nil, refusal{http.StatusBadRequest, err}
		}
		others := placesOf(slices.Concat(order.Trees[:at], order.Trees[at+1:]))
		missing, err = sealed.OpenShare(ctx, treeKey, s.store, []string{tree.Root}, order.Rank, s.root.Input(), others...)
		if err != nil || len(missing) > 0 {
			return missing, err
		}
		s.openedTrees, s.treesOpenedAt = append(s.openedTrees, tree.Root), time.Now()
		s.folders["output"].WorkIsFilled()
	}
	if key == nil {
		return nil, nil
	}
	s.stage++
	isNextRun := s.opened.Attempt > 0 && order.Round != s.opened.Round
	if isNextRun && order.IsClean && s.cleanedFor != order.Round {
		if err := s.clean(order); err != nil {
			return nil, err
		}
		s.cleanedFor = order.Round
	}
	if order.Inputs != s.opened.Inputs || isNextRun {
		inputsKey, err := sealed.NewKey(order.inputs.Seed, order.inputs.Salt)
		if err != nil {
			return nil, refusal{http.StatusBadRequest, err}
		}
		s.inputs.Rank = order.Rank
		missing, err = s.inputs.Open(ctx, inputsKey, s.store, order.Inputs, placesOf(order.Trees)...)
		if err != nil || len(missing) > 0 {
			return missing, err
		}
		s.opened.Inputs, s.opened.Round = order.Inputs, order.Round
		if isNextRun {
			s.opened.Output = nil
			s.folders["output"].NextRun(&s.inputs)
			if order.IsClean {
				s.folders["output"].ForgetLeftovers()
			}
		} else {
			s.folders["output"].WorkIsFilled()
		}
	}
	s.stage++
	if missing, err = s.openVolumes(ctx, order.Volumes, order.Place); err != nil || len(missing) > 0 {
		return missing, err
	}
	s.stage++
	// Opening deletes the parts, so do it once for an order: the output may need the same ones.
	if name := fmt.Sprint(order.Attempt, order.Checkpoint); name != s.openedCheckpoint {
		s.openedCheckpoint = ""
		if missing, err = s.openCheckpoint(ctx, key, order); err != nil || len(missing) > 0 {
			return missing, err
		}
		s.openedCheckpoint = name
	}
	s.stage++
	if missing, err = s.openOutputs(ctx, key, order); err != nil || len(missing) > 0 {
		return missing, err
	}
	s.opened, s.openedCheckpoint, s.openedOutput = order, "", nil
	return nil, nil
}

// clean removes the previous job's processes and files. Opening the next one's then empties the output and the checkpoint.
func (s *server) clean(order openOrder) error {
	if err := s.main.Clean(); err != nil {
		return err
	}
	s.Traffic.Sent.Store(0)
	s.Traffic.Received.Store(0)
	return cleanup.RestoreInputs(s.root.Input(), s.inputs.Paths(), placesOf(order.Trees), s.treesOpenedAt)
}

func (s *server) openCheckpoint(ctx context.Context, key *sealed.Key, order openOrder) (missing []string, err error) {
	folder, share := s.folders["checkpoint"], sealed.Share{OwnShards: order.OwnShards}
	for _, owner := range order.Owners {
		share.IsOwn = append(share.IsOwn, owner == order.Place)
	}
	missing, restored, err := folder.Restorer.RestoreShare(ctx, key, s.store, order.Checkpoint, share)
	if err != nil || len(missing) > 0 {
		return missing, err
	}
	for _, notice := range shardNotices(restored) {
		s.warnOnce(fmt.Sprint(order.Attempt, notice), "%s", notice)
	}
	return nil, folder.Restorer.Adopt(key, s.store, order.Checkpoint...)
}

// openOutputs restores the run's own output, and then adds those that it inherits. A step that is done must not be
// repeated when a later one asks for parts.
func (s *server) openOutputs(ctx context.Context, key *sealed.Key, order openOrder) (missing []string, err error) {
	if name := fmt.Sprint(order.Attempt, order.Place, order.Output); !slices.Contains(s.openedOutput, name) {
		s.openedOutput = nil
		if missing, err = s.openOutput(ctx, key, order); err != nil || len(missing) > 0 {
			return missing, err
		}
		s.openedOutput = []string{name}
	}
	folder := s.folders["output"]
	s.stage += len(s.openedOutput) - 1
	for _, tree := range order.inherited[min(len(s.openedOutput)-1, len(order.inherited)):] {
		s.stage++
		treeKey, err := sealed.NewKey(tree.Seed, tree.Salt)
		if err != nil {
			return nil, refusal{http.StatusBadRequest, err}
		}
		if missing, err = folder.Restorer.RestoreInherited(ctx, treeKey, s.store, tree.Root, order.Rank); err != nil || len(missing) > 0 {
			return missing, err
		}
		if missing, err = folder.Restorer.Inherit(ctx, treeKey, s.store, tree.Root, order.Rank); err != nil || len(missing) > 0 {
			return missing, err
		}
		s.openedOutput = append(s.openedOutput, tree.Root)
	}
	return nil, nil
}

func (s *server) openOutput(ctx context.Context, key *sealed.Key, order openOrder) (missing []string, err error) {
	select {
	case <-s.main.Ready:
		s.addPrivate()
	case <-s.main.Gone:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	folder := s.folders["output"]
	rollsBack := s.opened.Output != nil && folder.Restorer.CanRollBack()
	if order.Output != nil && !rollsBack {
		s.opened.Output = nil // Until it is complete, the folder belongs to no place.
		return folder.Restorer.Restore(ctx, key, s.store, order.Output)
	}
	if !rollsBack {
		return nil, nil
	}
	if name := fmt.Sprint(order.Attempt, order.Output); name != s.rolledBack {
		_ = s.KillLeftovers()
		if missing, err = folder.Restorer.RollBack(ctx, key, s.store, order.Output); err != nil || len(missing) > 0 {
			return missing, err
		}
		s.rolledBack = name
	}
	order.inputs.Root = order.Inputs
	for _, tree := range append([]keyedTree{order.inputs}, order.Trees...) {
		treeKey, err := sealed.NewKey(tree.Seed, tree.Salt)
		if err != nil {
			return nil, refusal{http.StatusBadRequest, err}
		}
		if missing, err = folder.Restorer.RestoreInputs(ctx, treeKey, s.store, tree.Root, s.inputs.Rank); err != nil || len(missing) > 0 {
			return missing, err
		}
	}
	return nil, nil
}

func placesOf(trees []keyedTree) (places []string) {
	for _, tree := range trees {
		places = append(places, tree.To)
	}
	return places
}

// learnKey stores the task's key, and derives from it the secret that the agents of the run share.
func (s *server) learnKey(order openOrder) (*sealed.Key, error) {
	key, err := sealed.NewKey(order.Seed, order.Salt)
	if err != nil {
		return nil, refusal{http.StatusBadRequest, err}
	}
	secret, err := hkdf.Key(sha256.New, order.Seed, order.Salt, "dekuper peers 1", sha256.Size)
	if err != nil {
		return nil, err
	}
	token := hex.EncodeToString(secret)

	s.lock.Lock()
	defer s.lock.Unlock()
	if token == s.peerToken {
		return s.key, nil
	}
	s.key, s.peerToken = key, token
	return key, os.WriteFile(s.root.PeerToken(), []byte(token), 0o600)
}

// openDirect allows requests with a token to transfer parts over TCP, which is faster than the daemon's exec.
func (s *server) openDirect(_ http.ResponseWriter, r *http.Request) error {
	var order struct{ Token string }
	if err := readJSON(r, &order); err != nil {
		return err
	}
	s.lock.Lock()
	defer s.lock.Unlock()
	s.partToken = order.Token
	return nil
}

// admit allows the daemon all requests, and other workers of the run only those that they need.
func (s *server) admit(routes http.Handler) http.Handler {
	return handler(func(w http.ResponseWriter, r *http.Request) error {
		if isMesh := r.URL.Path == "/pipe" || r.URL.Path == "/wishes"; isMesh && s.mesh.Admits(r) {
			routes.ServeHTTP(w, r)
			return nil
		}
		s.lock.Lock()
		token, partToken, shareToken := s.peerToken, s.partToken, s.shareToken
		s.lock.Unlock()
		_, isDaemon := r.Context().Value(http.LocalAddrContextKey).(*net.UnixAddr)
		has := func(token string) bool {
			return token != "" && hmac.Equal([]byte(r.Header.Get("Authorization")), []byte("Bearer "+token))
		}
		isPart := r.URL.Path == "/snapshot" || strings.HasPrefix(r.URL.Path, "/parts/")
		isOpen := r.URL.Path == "/alive" || r.URL.Path == "/tunnel" // The tunnel asks for its token within TLS.
		isShared := strings.HasPrefix(r.URL.Path, "/shared/") && has(shareToken)
		if !isDaemon && !isOpen && !isShared && !(r.URL.Path == "/exec" && has(token)) && !(isPart && has(partToken)) {
			return refuse(http.StatusForbidden, "The token is not that of this run.")
		}
		routes.ServeHTTP(w, r)
		return nil
	})
}
