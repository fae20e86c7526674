package exchange

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"dekuper.io/agent/internal/sealed"
)

var patient = Limits{time.Hour, time.Hour, time.Hour}

func newStore(t *testing.T) *sealed.Store {
	store, err := sealed.NewStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// fetchFrom asks a peer for 200 chunks, of which it lacks the last. fault replaces its answers, unless it is
// nil. The result must list exactly the chunks that have not arrived.
func fetchFrom(t *testing.T, limits Limits, fault http.HandlerFunc) Result {
	theirs, ours, names := newStore(t), newStore(t), []string{}
	for number := range 200 {
		content := fmt.Sprint(number)
		names = append(names, fmt.Sprintf("%#x", sha256.Sum256([]byte(content))))
		if number < 199 && fault == nil {
			_ = theirs.Put(names[number], strings.NewReader(content))
		}
	}
	if fault == nil {
		fault = func(w http.ResponseWriter, r *http.Request) { Send(w, theirs, path.Base(r.URL.Path)) }
	}
	peer := httptest.NewServer(fault)
	defer peer.Close()
	result := Fetch(t.Context(), ours, Peer{Address: peer.Listener.Addr().String()}, names, limits)
	if !slices.Equal(slices.Concat(result.Failed, result.Untried), slices.DeleteFunc(names, ours.CanShare)) {
		t.Errorf("the store disagrees with %+v", result)
	}
	return result
}

func TestAMissingChunkIsNoFaultOfThePeer(t *testing.T) {
	if got := fetchFrom(t, patient, nil); len(got.Failed) != 1 || len(got.Untried) > 0 || got.Problem != "" {
		t.Errorf("got %+v", got)
	}
}

func TestAFetchMakesProgressAndReturnsTheRestAfterItsTurn(t *testing.T) {
	got := fetchFrom(t, Limits{0, time.Hour, time.Hour}, nil)
	if len(got.Untried) == 0 || len(got.Untried) == 200 || got.Problem != "" {
		t.Errorf("got %+v", got)
	}
}

func TestAFaultyPeerEndsTheFetchAndLeavesNothing(t *testing.T) {
	stall := func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
	hasty := Limits{time.Hour, 20 * time.Millisecond, time.Hour}
	for what, got := range map[string]Result{
		"wrong bytes": fetchFrom(t, patient, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "wrong") }),
		"refusal":     fetchFrom(t, patient, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(403) }),
		"lost":        fetchFrom(t, patient, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }),
		"silent":      fetchFrom(t, hasty, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }),
		"stalled":     fetchFrom(t, hasty, stall),
		"too slow":    fetchFrom(t, Limits{time.Hour, time.Hour, 20 * time.Millisecond}, stall),
	} {
		if got.Problem == "" || len(got.Untried) == 0 || len(got.Failed)+len(got.Untried) != 200 {
			t.Errorf("%s: got %+v", what, got)
		}
	}
}
