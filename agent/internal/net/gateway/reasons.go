package gateway

import (
	"bytes"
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

// A gateway that is replaced after an upgrade serves the agents of the release before, so it gives a reason
// only to a caller that asks. Gateways up to 0.5.0 trim white space from a request, and refuse any further word.
const (
	asksForReason = "\t\n" // Ends a request.
	refusedFor    = '='    // Begins the answer `=REASON SENTENCE`.
)

// ReasonedRefusal is a Refusal with a reason that programs can act on.
type ReasonedRefusal struct {
	Refusal
	Reason string
}

func (r ReasonedRefusal) Unwrap() error { return r.Refusal }

// encodeError returns the answer to a request that has opened no connection.
func encodeError(request []byte, err error) string {
	refusal := ReasonedRefusal{Reason: Unreachable}
	switch {
	case !errors.As(err, &refusal) && !errors.As(err, &refusal.Refusal):
		return fmt.Sprintf("%c%s", failed, err)
	case bytes.HasSuffix(request, []byte(asksForReason)):
		return fmt.Sprintf("%c%s %s", refusedFor, refusal.Reason, err)
	}
	return fmt.Sprintf("%c%s", refused, err)
}

func decodeError(kind byte, text string) error {
	switch kind {
	case refusedFor:
		reason, sentence, _ := strings.Cut(text, " ")
		return ReasonedRefusal{Refusal(sentence), reason}
	case refused:
		return Refusal(text)
	}
	return errors.New(text)
}
