package download

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	defaultIdleTimeout      = 30 * time.Second
	maxRedirects            = 5
	maxRateLimitWaitSeconds = 600
	maxPageBytes            = 16 << 20
)

var (
	// expiredStatuses are what object stores and CDNs answer to an expired signature.
	expiredStatuses = []int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusGone}
	busyStatuses    = []int{http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests}

	s3ErrorCodePattern    = regexp.MustCompile(`<Code>(\w+)<`)
	rateLimitResetPattern = regexp.MustCompile(`\bt=(\d+)`)
)

// Client sends GET requests and follows their redirects. Its errors tell the caller whether to retry, wait,
// renew the URL or give up.
type Client struct {
	// Transport decides which addresses may be reached. It sees every redirect.
	Transport http.RoundTripper
	// Token is a Hugging Face access token. It is never sent to another host, even after a redirect.
	Token string

	idleTimeout time.Duration
}

type request struct {
	url string
	// byteRange is the value of the Range header, or "" for the whole file.
	byteRange string
	// etag is set for a bucket's object, which must still have it.
	etag string
	// isSigned is true for a signed URL of Hugging Face, which is renewed if it is refused.
	isSigned bool
}

// Page is a page of a listing, with its Link header.
type Page struct {
	Text string `json:"text"`
	Link string `json:"link"`
}

// GetPage reads a page of a listing, without retrying.
func (c Client) GetPage(ctx context.Context, address string) (Page, error) {
	response, err := c.get(ctx, request{url: address})
	if err != nil {
		return Page{}, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxPageBytes+1))
	if len(text) > maxPageBytes {
		return Page{}, permanentf("a page of its listing has more than %d MiB", maxPageBytes>>20)
	}
	return Page{string(text), strings.Join(response.Header.Values("Link"), ", ")}, err
}

// get returns a response whose status is 200 or 206.
func (c Client) get(ctx context.Context, wanted request) (*http.Response, error) {
	target, err := url.Parse(wanted.url)
	for range maxRedirects + 1 {
		if err != nil {
			// The original error is withheld because it would reveal the URL's signature.
			return nil, PermanentError("it leads to an invalid address")
		}
		if target.Scheme != "http" && target.Scheme != "https" {
			return nil, permanentf("it leads to a %s: address", target.Scheme)
		}
		target.Host = strings.ToLower(target.Host)
		target.RawQuery = strings.ReplaceAll(target.RawQuery, " ", "%20")
		var response *http.Response
		if response, err = c.send(ctx, c.newRequest(target, wanted)); err != nil {
			return nil, err
		}
		if response.StatusCode == http.StatusOK || response.StatusCode == http.StatusPartialContent {
			return response, nil
		}
		// Reading a short body to its end also keeps the connection for the next request.
		body, _ := io.ReadAll(io.LimitReader(response.Body, 4<<10))
		response.Body.Close()
		location := response.Header.Get("Location")
		if response.StatusCode/100 != 3 || location == "" {
			return nil, statusError(response, body, wanted)
		}
		target, err = target.Parse(location)
	}
	return nil, permanentf("it leads elsewhere more than %d times", maxRedirects)
}

func (c Client) newRequest(target *url.URL, wanted request) *http.Request {
	r := &http.Request{Method: http.MethodGet, URL: target, Header: http.Header{"User-Agent": {"dekuper"}}}
	if wanted.byteRange != "" {
		r.Header.Set("Range", wanted.byteRange)
	}
	if wanted.etag != "" {
		r.Header.Set("If-Match", `"`+wanted.etag+`"`)
	}
	if c.Token != "" && target.Scheme == "https" && strings.TrimSuffix(target.Host, ":443") == "huggingface.co" {
		r.Header.Set("Authorization", "Bearer "+c.Token)
	} else if password, _ := target.User.Password(); target.User != nil {
		r.SetBasicAuth(target.User.Username(), password)
	}
	return r
}

// send makes one request, which fails if the server stays silent.
func (c Client) send(ctx context.Context, r *http.Request) (*http.Response, error) {
	timeout := cmp.Or(c.idleTimeout, defaultIdleTimeout)
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("it was silent for %.0f s", timeout.Seconds())) })
	defer timer.Stop()
	response, err := c.Transport.RoundTrip(r.WithContext(ctx))
	if err != nil {
		defer cancel(nil)
		return nil, cmp.Or(context.Cause(ctx), withoutOwnAddresses(err))
	}
	response.Body = &watchedBody{response.Body, timer, timeout, cancel}
	return response, nil
}

// watchedBody runs the idle timer only during a read, so that a slow disk is not blamed on the server.
type watchedBody struct {
	body    io.ReadCloser
	timer   *time.Timer
	timeout time.Duration
	cancel  context.CancelCauseFunc
}

func (b *watchedBody) Read(buffer []byte) (int, error) {
	b.timer.Reset(b.timeout)
	length, err := b.body.Read(buffer)
	b.timer.Stop()
	if err != nil && err != io.EOF {
		err = withoutOwnAddresses(err)
	}
	return length, err
}

func (b *watchedBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}

func statusError(response *http.Response, body []byte, wanted request) error {
	status, isBucket, code := response.StatusCode, wanted.etag != "", ""
	if found := s3ErrorCodePattern.FindSubmatch(body); found != nil && isBucket && status < 500 {
		code = string(found[1])
	}
	switch seconds := secondsToWait(response.Header); {
	case status == http.StatusPreconditionFailed:
		return PermanentError("it has changed since the task was read")
	case code == "InvalidObjectState":
		return PermanentError("it is archived: restore it first")
	// A presigned URL also expires when the temporary credentials that signed it do.
	case isBucket && status == http.StatusForbidden, code == "ExpiredToken",
		wanted.isSigned && slices.Contains(expiredStatuses, status):
		return errLinkExpired
	case status == http.StatusTooManyRequests && seconds > 0:
		return RateLimitError(min(seconds, maxRateLimitWaitSeconds))
	case status >= 500 || slices.Contains(busyStatuses, status):
		return fmt.Errorf("it answered %d", status)
	}
	return permanentf("it answered %d", status)
}

func secondsToWait(header http.Header) int {
	text := header.Get("Retry-After")
	if found := rateLimitResetPattern.FindStringSubmatch(header.Get("RateLimit")); found != nil {
		text = found[1]
	}
	seconds, _ := strconv.Atoi(text)
	return seconds
}
