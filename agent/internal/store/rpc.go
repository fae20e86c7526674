package store

import (
	"context"
	"encoding/json"
	"io"
	"sync"
)

// rpcMessage is one line of JSON between the daemon and the store. The daemon's side is
// oracle/src/storage/chunks/calls.ts.
type rpcMessage struct {
	// Kind is "ask" for a request, "stop" to cancel one, and "answer" or "failure" for a reply.
	Kind    string          `json:"kind"`
	ID      int64           `json:"id"`
	Name    string          `json:"name,omitempty"`
	Request json.RawMessage `json:"request,omitempty"`
	Answer  json.RawMessage `json:"answer,omitempty"`
	Code    string          `json:"code,omitempty"`
	Message string          `json:"message,omitempty"`
}

// rpcHandler handles one call from the daemon. Its context is cancelled if the daemon cancels the call.
type rpcHandler func(ctx context.Context, request json.RawMessage) (any, error)

// typedHandler wraps a function as an rpcHandler that decodes the JSON request into the function's own type.
func typedHandler[Request any](handle func(context.Context, Request) (any, error)) rpcHandler {
	return func(ctx context.Context, text json.RawMessage) (any, error) {
		var request Request
		if err := json.Unmarshal(text, &request); err != nil {
			return nil, err
		}
		return handle(ctx, request)
	}
}

// rpcConn is the connection over which the daemon and the store call each other. Calls run concurrently.
type rpcConn struct {
	writeLock sync.Mutex
	encoder   *json.Encoder

	lock          sync.Mutex // lock guards the fields below.
	lastID        int64
	outgoingCalls map[int64]chan rpcMessage
	incomingCalls map[int64]context.CancelFunc
}

func newRPCConn(out io.Writer) *rpcConn {
	return &rpcConn{
		encoder:       json.NewEncoder(out),
		outgoingCalls: map[int64]chan rpcMessage{},
		incomingCalls: map[int64]context.CancelFunc{},
	}
}

func (c *rpcConn) send(message rpcMessage) {
	c.writeLock.Lock()
	defer c.writeLock.Unlock()
	// A write fails only if the daemon has exited, which also ends serve.
	_ = c.encoder.Encode(message)
}

// serve dispatches the daemon's messages until the daemon closes the stream.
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
		message.Kind = "failure"
		message.Code = coded.Code
		message.Message = coded.Message
	}
	c.lock.Lock()
	c.incomingCalls[call.ID]()
	delete(c.incomingCalls, call.ID)
	c.lock.Unlock()
	c.send(message)
}

// notify sends the daemon a request without waiting for a reply.
func (c *rpcConn) notify(name string, request any) {
	text, _ := json.Marshal(request)
	c.send(rpcMessage{Kind: "ask", Name: name, Request: text})
}

// call sends the daemon a request, waits for the reply, and decodes it into result.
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
