package serve

import (
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"dekuper.io/agent/internal/net/mesh"
	"dekuper.io/agent/internal/remote"
	"dekuper.io/agent/internal/task"
)

const (
	// The daemon treats a connection as broken after a few missing heartbeats.
	heartbeat = 2 * time.Second

	peerAnswersWithin = 2 * time.Second
)

// events writes the state as lines of JSON: at once, after each change, and at every heartbeat.
func (s *server) events(w http.ResponseWriter, r *http.Request) error {
	if r.URL.Query().Get("hold") == "true" {
		s.holders.Add(1)
		defer s.holders.Add(-1)
	}
	stream, lines := http.NewResponseController(w), json.NewEncoder(w)
	tick := time.NewTicker(heartbeat)
	defer tick.Stop()
	for {
		changed := s.News.Wait()
		state, _ := s.Now()
		if lines.Encode(state) != nil || stream.Flush() != nil {
			return nil
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-r.Context().Done():
			return nil
		}
	}
}

func (s *server) start(w http.ResponseWriter, r *http.Request) error {
	var order task.Order
	if err := readJSON(r, &order); err != nil {
		return err
	}
	if order.Attempt < 1 || len(order.Command) == 0 || order.RunSeconds < 1 {
		return refuse(http.StatusBadRequest, "`attempt` and `runSeconds` must be 1 or more, and `command` must name a program.")
	}
	if s.mesh.Members().IsGroup {
		order.Redirect, order.Hosts = true, s.mesh.Hosts(nil)
	} else if s.mesh.IsOn() {
		order.Redirect, order.Hosts = true, s.mesh.Hosts(order.Workers)
		for rank, address := range order.Workers {
			if address != "" {
				order.Workers[rank] = mesh.Address(rank).String()
			}
		}
	}
	order.Uploaded = s.inputs.Paths
	return s.Start(r.Context(), order)
}

func (s *server) stop(w http.ResponseWriter, r *http.Request) error {
	var order struct {
		Reason   string
		IsUrgent bool
	}
	if err := readJSON(r, &order); err != nil {
		return err
	}
	if reasons := []string{task.Stopped, task.TimeLimit, task.Peer}; !slices.Contains(reasons, order.Reason) {
		return refuse(http.StatusBadRequest, "`reason` is %q; it must be one of %q.", order.Reason, reasons)
	}
	go s.Stop(order.Reason, order.IsUrgent)
	return nil
}

func (s *server) extend(_ http.ResponseWriter, r *http.Request) error {
	var order struct{ ExtendedSeconds, MostSeconds int }
	if err := readJSON(r, &order); err != nil {
		return err
	}
	if order.ExtendedSeconds < 1 || order.MostSeconds < 1 {
		return refuse(http.StatusBadRequest, "`extendedSeconds` and `mostSeconds` must be 1 or more.")
	}
	s.Extend(order.ExtendedSeconds, order.MostSeconds)
	return nil
}

// readLog sends the log from the first available offset on. It ends at the gap between the log's head and its tail.
func (s *server) readLog(w http.ResponseWriter, r *http.Request) error {
	wanted, _ := strconv.ParseInt(r.FormValue("offset"), 10, 64)
	offset := s.log.Begin(wanted)
	w.Header().Set("Offset", strconv.FormatInt(offset, 10))
	stream, buffer := http.NewResponseController(w), make([]byte, 64<<10)
	for {
		if err := stream.Flush(); err != nil {
			return nil
		}
		changed, written := s.News.Wait(), s.log.News.Wait()
		state, _ := s.Now() // Check this before reading the log, because the last output arrives before the end.
		length, inGap := s.log.Read(offset, buffer)
		offset += int64(length)
		if length > 0 {
			if _, err := w.Write(buffer[:length]); err != nil {
				return nil
			}
			continue
		}
		if inGap || r.FormValue("follow") != "true" || state.Phase == task.Ended {
			return nil
		}
		select {
		case <-changed:
		case <-written:
		case <-r.Context().Done():
			return nil
		}
	}
}

// reachPeer checks whether another worker's agent answers.
func (s *server) reachPeer(w http.ResponseWriter, r *http.Request) error {
	address := r.FormValue("address")
	if net.ParseIP(address) == nil {
		return refuse(http.StatusBadRequest, "`address` is %q; it must be an IP address.", address)
	}
	client := http.Client{Timeout: peerAnswersWithin, Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := client.Get("http://" + net.JoinHostPort(address, remote.Port) + "/alive")
	if err == nil {
		answer.Body.Close()
	}
	return json.NewEncoder(w).Encode(map[string]bool{"reached": err == nil})
}
