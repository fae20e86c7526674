package serve

import (
	"net/http"

	"dekuper.io/agent/internal/net/mesh"
)

// joinMesh connects this worker to those at other providers.
func (s *server) joinMesh(_ http.ResponseWriter, r *http.Request) error {
	var members mesh.Members
	if err := readJSON(r, &members); err != nil {
		return err
	}
	if err := s.mesh.Set(members); err != nil {
		return refusal{http.StatusBadRequest, err}
	}
	return nil
}
