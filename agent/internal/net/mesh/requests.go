package mesh

import (
	"crypto/hmac"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"
)

// switched is the answer after which a connection is a pipe.
const switched = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: dekuper-pipe\r\n\r\n"

// Upgrade turns a connection to an agent into a pipe. The path is that of `Pipe`.
func Upgrade(conn net.Conn, path, token string) error {
	conn.SetDeadline(time.Now().Add(handshakeWithin))
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: agent\r\nAuthorization: Bearer %s\r\nConnection: Upgrade\r\nUpgrade: dekuper-pipe\r\n\r\n", path, token)
	answer := make([]byte, len(switched))
	if _, err := io.ReadFull(conn, answer); err != nil {
		return fmt.Errorf("the agent gives no pipe: %w", err)
	}
	if string(answer) != switched {
		return fmt.Errorf("the agent refuses a pipe: %.40q", answer)
	}
	return conn.SetDeadline(time.Time{})
}

// Admits says whether a request presents the lease's token.
func (m *Mesh) Admits(r *http.Request) bool {
	token := m.Members().Token
	return token != "" && hmac.Equal([]byte(r.Header.Get("Authorization")), []byte("Bearer "+token))
}

// Pipe answers `GET /pipe?from=2`, with which a connection becomes a pipe from worker 2, and `?to=2` for one to it.
func (m *Mesh) Pipe(w http.ResponseWriter, r *http.Request) error {
	way, rank := "from", r.FormValue("from")
	if rank == "" {
		way, rank = "to", r.FormValue("to")
	}
	other, err := strconv.Atoi(rank)
	if err != nil {
		return fmt.Errorf("`%s` is %q; it must be a worker's rank", way, rank)
	}
	m.lock.Lock()
	far, isNear := m.far[other], m.members.Near[other] != ""
	m.lock.Unlock()
	if far == nil && !(isNear && way == "from") {
		return fmt.Errorf("there is no pipe %s worker %d", way, other)
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	raw, isTCP := conn.(*net.TCPConn)
	if !isTCP {
		conn.Close()
		return errors.New("a pipe needs TCP")
	}
	raw.SetDeadline(time.Time{})
	if _, err := io.WriteString(raw, switched); err != nil {
		raw.Close()
		return nil
	}
	switch {
	case far == nil:
		m.answer(raw, other)
	case way == "to":
		far.bring(raw)
	default:
		far.admit(raw)
	}
	return nil
}

// admit takes a connection from the far worker's agent.
func (f *far) admit(conn *net.TCPConn) {
	secret := tls.Server(carry(conn), f.security())
	err := greet(secret, func() error {
		_, err := secret.Write([]byte{0})
		return err
	})
	if err != nil {
		abort(conn)
		return
	}
	done := f.enter(func() { abort(conn) })
	defer done()
	f.mesh.answer(secret, f.rank)
}

// Wishes answers `GET /wishes` with lines of JSON: how many pipes the door is to have brought to each far worker since this request
// began. A line comes after each change.
func (m *Mesh) Wishes(w http.ResponseWriter, r *http.Request) error {
	stream, lines := http.NewResponseController(w), json.NewEncoder(w)
	before := map[int]int{}
	for {
		m.lock.Lock()
		changed := m.wait()
		wishes := map[int]int{}
		for rank, far := range m.far {
			if _, known := before[rank]; !known {
				before[rank] = m.came[rank]
			}
			wishes[rank] = far.wanted() - before[rank]
		}
		m.lock.Unlock()
		if lines.Encode(wishes) != nil || stream.Flush() != nil {
			return nil
		}
		select {
		case <-changed:
		case <-r.Context().Done():
			return nil
		}
	}
}
