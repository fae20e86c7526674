package download

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
)

// PermanentError says why a source cannot be downloaded. Retrying would not help.
type PermanentError string

func (e PermanentError) Error() string { return string(e) }

func permanentf(format string, values ...any) error {
	return PermanentError(fmt.Sprintf(format, values...))
}

// RateLimitError is the number of seconds after which a server accepts requests again.
type RateLimitError int

func (RateLimitError) Error() string { return "its rate limit is reached" }

var errLinkExpired = errors.New("the link to it has expired")

// withoutQuery prepares a URL for an error message. A signature in its query would grant access to the file.
func withoutQuery(address string) string {
	address, _, _ = strings.Cut(address, "?")
	return address
}

// withoutOwnAddresses rewords a network error for the consumer. Go names the node's own address, and those
// of its resolver and proxy.
func withoutOwnAddresses(err error) error {
	failed, isOfNetwork := errors.AsType[*net.OpError](err)
	if isOfNetwork && failed.Op == "proxyconnect" {
		return errors.New("the provider's proxy does not answer")
	}
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		return fmt.Errorf("the name %s could not be resolved", lookup.Name)
	}
	if isOfNetwork {
		return failed.Err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the connection broke")
	}
	return err
}
