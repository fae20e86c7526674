package serve

import (
	"encoding/json"
	"net/http"

	"dekuper.io/agent/internal/net/canary"
)

// reachCanary reports whether this pod can connect to a listener that its network policy forbids.
func reachCanary(w http.ResponseWriter, r *http.Request) error {
	isReached, err := canary.CanReach(r.URL.Query()["address"])
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(map[string]bool{"reached": isReached})
}

// confirmPolicy handles `POST /isolated`, by which the daemon confirms that the network policy is in force.
func (s *server) confirmPolicy(http.ResponseWriter, *http.Request) error {
	s.ConfirmPolicy()
	return nil
}
