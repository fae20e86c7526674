package proxy

import "sync/atomic"

// Traffic counts the bytes between a worker and the Internet.
type Traffic struct{ Sent, Received atomic.Int64 }
