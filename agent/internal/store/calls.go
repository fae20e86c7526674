package store

import (
	"context"
	"encoding/json"
	"io"
	"sync"
)

// message is one line between the daemon and the store. oracle/src/store/calls.ts is the other side.
type message struct {
	Kind    string          `json:"kind"` // ask, stop, answer or failure
	ID      int64           `json:"id"`
	Name    string          `json:"name,omitempty"`
	Request json.RawMessage `json:"request,omitempty"`
	Answer  json.RawMessage `json:"answer,omitempty"`
	Code    string          `json:"code,omitempty"`
	Message string          `json:"message,omitempty"`
}

// work answers a call. Its context ends when the caller gives up.
type work func(ctx context.Context, request json.RawMessage) (any, error)

// taking makes work of a function with a request of its own type.
func taking[Request any](do func(context.Context, Request) (any, error)) work {
	return func(ctx context.Context, text json.RawMessage) (any, error) {
		var request Request
		if err := json.Unmarshal(text, &request); err != nil {
			return nil, err
		}
		return do(ctx, request)
	}
}

// calls lets the daemon and the store call each other. Calls run side by side.
type calls struct {
	writing sync.Mutex
	out     *json.Encoder

	lock   sync.Mutex // Guards the fields below.
	lastID int64
	asked  map[int64]chan message
	doing  map[int64]context.CancelFunc
}

func newCalls(out io.Writer) *calls {
	return &calls{out: json.NewEncoder(out), asked: map[int64]chan message{}, doing: map[int64]context.CancelFunc{}}
}

func (c *calls) send(line message) {
	c.writing.Lock()
	defer c.writing.Unlock()
	_ = c.out.Encode(line) // If the daemon is gone, `serve` ends.
}

// serve answers the daemon until it closes the stream.
func (c *calls) serve(in io.Reader, own map[string]work) error {
	for lines := json.NewDecoder(in); ; {
		var line message
		if err := lines.Decode(&line); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		c.lock.Lock()
		switch waiting := c.asked[line.ID]; {
		case line.Kind == "ask":
			ctx, cancel := context.WithCancel(context.Background())
			c.doing[line.ID] = cancel
			go c.answer(ctx, line, own[line.Name])
		case line.Kind == "stop" && c.doing[line.ID] != nil:
			c.doing[line.ID]()
		case line.Kind != "stop" && waiting != nil:
			waiting <- line
		}
		c.lock.Unlock()
	}
}

func (c *calls) answer(ctx context.Context, asked message, do work) {
	line := message{Kind: "answer", ID: asked.ID}
	var result any
	err := fail("VERSION_UNSUPPORTED", "The chunk store does not know the call %s.", asked.Name)
	if do != nil {
		result, err = do(ctx, asked.Request)
	}
	if err == nil && result != nil {
		line.Answer, err = json.Marshal(result)
	}
	if err != nil {
		known := failureOf(err, "")
		line.Kind, line.Code, line.Message = "failure", known.Code, known.Message
	}
	c.lock.Lock()
	c.doing[asked.ID]()
	delete(c.doing, asked.ID)
	c.lock.Unlock()
	c.send(line)
}

// tell calls the daemon, and waits for no answer.
func (c *calls) tell(name string, request any) {
	text, _ := json.Marshal(request)
	c.send(message{Kind: "ask", Name: name, Request: text})
}

// ask calls the daemon.
func (c *calls) ask(ctx context.Context, name string, request, answer any) error {
	text, _ := json.Marshal(request)
	waiting := make(chan message, 1)
	c.lock.Lock()
	c.lastID++
	id := c.lastID
	c.asked[id] = waiting
	c.lock.Unlock()
	defer func() {
		c.lock.Lock()
		defer c.lock.Unlock()
		delete(c.asked, id)
	}()
	c.send(message{Kind: "ask", ID: id, Name: name, Request: text})
	select {
	case <-ctx.Done():
		return ctx.Err()
	case line := <-waiting:
		if line.Kind == "failure" {
			return failure{line.Code, line.Message}
		}
		return json.Unmarshal(line.Answer, answer)
	}
}
