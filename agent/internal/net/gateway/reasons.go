package gateway

import (
	"errors"
	"fmt"
	"strings"
)

// These are the reasons for a refusal. Clients get them in incidents, so they must not change.
const (
	Unlisted    = "unlisted" // The task's `network` does not name the host.
	PrivateHost = "private"  // The provider could allow the host in `internet.privateHosts`.
	Unreachable = "unreachable"
)

// ReasonedRefusal is a Refusal with a reason that programs can act on.
type ReasonedRefusal struct {
	Refusal
	Reason string
}

func (r ReasonedRefusal) Unwrap() error { return r.Refusal }

// encodeError returns the answer to a request that has opened no connection. That of a refusal is
// `-REASON SENTENCE`.
func encodeError(err error) string {
	refusal := ReasonedRefusal{Reason: Unreachable}
	if errors.As(err, &refusal) || errors.As(err, &refusal.Refusal) {
		return fmt.Sprintf("%c%s %s", refused, refusal.Reason, err)
	}
	return fmt.Sprintf("%c%s", failed, err)
}

func decodeError(kind byte, text string) error {
	if kind != refused {
		return errors.New(text)
	}
	reason, sentence, _ := strings.Cut(text, " ")
	return ReasonedRefusal{Refusal(sentence), reason}
}
