package gateway

import (
	"errors"
	"testing"
)

func TestRefusalsReachTheAgentWithTheirReasons(t *testing.T) {
	for sent, wanted := range map[error]error{
		ReasonedRefusal{"not in the list", Unlisted}: ReasonedRefusal{"not in the list", Unlisted},
		Refusal("port 25 is closed"):                 ReasonedRefusal{"port 25 is closed", Unreachable},
	} {
		answer := encodeError(sent)
		if got := decodeError(answer[0], answer[1:]); got != wanted {
			t.Errorf("%#v arrives as %#v", sent, got)
		}
	}
	answer := encodeError(errors.New("timed out"))
	if got := decodeError(answer[0], answer[1:]); errors.As(got, new(Refusal)) || got.Error() != "timed out" {
		t.Errorf("a failed connection arrives as %#v", got)
	}
}
