package serve

import (
	"crypto/rand"
	"encoding/json"
	"net"
	"net/http"
	"slices"

	"dekuper.io/agent/internal/exchange"
	"dekuper.io/agent/internal/remote"
)

// share tells the daemon which of some chunks this worker can pass on, and the token with which others may
// read them. The run's own token would not do, because inputs are loaded before the task's key is known.
func (s *server) share(w http.ResponseWriter, r *http.Request) error {
	order := struct{ Names []string }{[]string{}}
	if err := readJSON(r, &order); err != nil {
		return err
	}
	s.lock.Lock()
	if s.shareToken == "" {
		s.shareToken = rand.Text()
	}
	token := s.shareToken
	s.lock.Unlock()
	has := slices.DeleteFunc(order.Names, func(name string) bool { return !s.store.CanShare(name) })
	return json.NewEncoder(w).Encode(map[string]any{"token": token, "has": has})
}

func (s *server) stopSharing() {
	s.store.StopSharing()
	s.lock.Lock()
	defer s.lock.Unlock()
	s.shareToken = ""
}

func (s *server) sendShared(w http.ResponseWriter, r *http.Request) error {
	exchange.Send(w, s.store, r.PathValue("name"))
	return nil
}

func (s *server) fetchFromPeer(w http.ResponseWriter, r *http.Request) error {
	var order struct {
		Address, Token string
		Names          []string
	}
	if err := readJSON(r, &order); err != nil {
		return err
	}
	if net.ParseIP(order.Address) == nil {
		return refuse(http.StatusBadRequest, "`address` is %q; it must be an IP address.", order.Address)
	}
	peer := exchange.Peer{Address: net.JoinHostPort(order.Address, remote.Port), Token: order.Token}
	return json.NewEncoder(w).Encode(exchange.Fetch(r.Context(), s.store, peer, order.Names, exchange.DefaultLimits))
}

// stepOf says how far an order has come, given the chunks that it lacks. The daemon serves the workers at
// the lowest step first, so that all of them need the same data at the same time.
func (s *server) stepOf(missing []string) int {
	if len(missing) == 0 {
		return 0
	}
	if s.store.IsUnpacking(missing[0]) {
		return 2*s.stage + 1
	}
	return 2 * s.stage
}
