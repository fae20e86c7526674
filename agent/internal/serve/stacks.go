package serve

import (
	"encoding/json"
	"net/http"
	"time"
)

func (s *server) stacks(w http.ResponseWriter, _ *http.Request) error {
	stacks, err := s.main.Stacks()
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(map[string]any{"stacks": stacks})
}

func (s *server) logStacks(_ http.ResponseWriter, r *http.Request) error {
	var order struct {
		Notice      string
		Ranks       []int
		HungAttempt int
		// ExitSeconds ends the processes whose main script has been over for that long.
		ExitSeconds int
	}
	if err := readJSON(r, &order); err != nil {
		return err
	}
	s.MarkHung(order.HungAttempt)
	s.LogStacks(order.Notice, order.Ranks)
	if order.ExitSeconds > 0 {
		s.EndBlockedExits(time.Duration(order.ExitSeconds) * time.Second)
	}
	return nil
}
