package store

import (
	"context"
	"encoding/json"
	"io"
	"sync"
)

// message is one line between the daemon and the store. oracle/src/store/calls.ts is the other side.
type rpcMessage struct {
	Kind    string          `json:"kind"` // ask, stop, answer or failure
	ID      int64           `json:"id"`
	Name    string          `json:"name,omitempty"`
	Request json.RawMessage `json:"request,omitempty"`
	Answer  json.RawMessage `json:"answer,omitempty"`
	Code    string          `json:"code,omitempty"`
	Message string          `json:"message,omitempty"`
}

// work answers a call. Its context ends when the caller gives up.
type rpcHandler func(ctx context.Context, request json.RawMessage) (any, error)

// taking makes work of a function with a request of its own type.
func typedHandler[Request any](handle func(context.Context, Request) (any, error)) rpcHandler {
	return func(ctx context.Context, text json.RawMessage) (any, error) {
		var request Request
		if err := json.Unmarshal(text, &request); err != nil {
			return nil, err
		}
		return handle(ctx, request)
	}
}

// calls lets the daemon and the store call each other. Calls run side by side.
type rpcConn struct {
	writeLock sync.Mutex
	encoder     *json.Encoder

	lock   sync.Mutex // Guards the fields below.
	lastID int64
	outgoingCalls  map[int64]chan rpcMessage
	incomingCalls  map[int64]context.CancelFunc
}

func newRPCConn(out io.Writer) *rpcConn {
	return &rpcConn{encoder: json.NewEncoder(out), outgoingCalls: map[int64]chan rpcMessage{}, incomingCalls: map[int64]context.CancelFunc{}}
}

func (c *rpcConn) send(message rpcMessage) {
	c.writeLock.Lock()
	defer c.writeLock.Unlock()
	_ = c.encoder.Encode(message) // If the daemon is gone, `serve` ends.
}

// serve answers the daemon until it closes the stream.
func (c *rpcConn) serve(in io.Reader, handlers map[string]rpcHandler) error {
	for decoder := json.NewDecoder(in); ; {
		var message rpcMessage
		if err := decoder.Decode(&message); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		c.lock.Lock()
		switch reply := c.outgoingCalls[message.ID]; {
		case message.Kind == "ask":
			ctx, cancel := context.WithCancel(context.Background())
			c.incomingCalls[message.ID] = cancel
			go c.handleCall(ctx, message, handlers[message.Name])
		case message.Kind == "stop" && c.incomingCalls[message.ID] != nil:
			c.incomingCalls[message.ID]()
		case message.Kind != "stop" && reply != nil:
			reply <- message
		}
		c.lock.Unlock()
	}
}

func (c *rpcConn) handleCall(ctx context.Context, call rpcMessage, handle rpcHandler) {
	message := rpcMessage{Kind: "answer", ID: call.ID}
	var result any
	err := codedErrorf("VERSION_UNSUPPORTED", "The chunk store does not know the call %s.", call.Name)
	if handle != nil {
		result, err = handle(ctx, call.Request)
	}
	if err == nil && result != nil {
		message.Answer, err = json.Marshal(result)
	}
	if err != nil {
		coded := withErrorCode(err, "")
		message.Kind, message.Code, message.Message = "failure", coded.Code, coded.Message
	}
	c.lock.Lock()
	c.incomingCalls[call.ID]()
	delete(c.incomingCalls, call.ID)
	c.lock.Unlock()
	c.send(message)
}

// tell calls the daemon, and waits for no answer.
func (c *rpcConn) notify(name string, request any) {
	text, _ := json.Marshal(request)
	c.send(rpcMessage{Kind: "ask", Name: name, Request: text})
}

// ask calls the daemon.
func (c *rpcConn) call(ctx context.Context, name string, request, result any) error {
	text, _ := json.Marshal(request)
	reply := make(chan rpcMessage, 1)
	c.lock.Lock()
	c.lastID++
	id := c.lastID
	c.outgoingCalls[id] = reply
	c.lock.Unlock()
	defer func() {
		c.lock.Lock()
		defer c.lock.Unlock()
		delete(c.outgoingCalls, id)
	}()
	c.send(rpcMessage{Kind: "ask", ID: id, Name: name, Request: text})
	select {
	case <-ctx.Done():
		return ctx.Err()
	case message := <-reply:
		if message.Kind == "failure" {
			return codedError{message.Code, message.Message}
		}
		return json.Unmarshal(message.Answer, result)
	}
}
