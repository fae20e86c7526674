package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"
)

const (
	// bucketIdleTimeout aborts a request to a bucket when no byte has been transferred for this long.
	bucketIdleTimeout = 30 * time.Second
	// maxPushAttempts is how many times an upload is tried after transient errors. A large checkpoint
	// consists of hundreds of uploads, so some are likely to fail.
	maxPushAttempts = 3
)

var s3ErrorCodePattern = regexp.MustCompile(`<Code>(\w+)<`)

// presignedURL is the URL of an object in a bucket, with the headers that its signature covers.
type presignedURL struct {
	URL     string
	Headers map[string]string
	// Own lists the provider's own public addresses and CIDR ranges, which the request must not reach.
	Own []string
}

// bucketStatusError reports an unexpected HTTP status from a bucket, with the S3 error code if there is one.
type bucketStatusError struct {
	status int
	code   string
}

func (e bucketStatusError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("the bucket answered %d %s", e.status, e.code))
}

// bucketReader resets an idle timer on every read. Errors without an error code become BUCKET_REFUSED.
type bucketReader struct {
	io.Reader
	idleTimer *time.Timer
}

func (r bucketReader) Read(buffer []byte) (int, error) {
	length, err := r.Reader.Read(buffer)
	r.idleTimer.Reset(bucketIdleTimeout)
	if err != nil && err != io.EOF {
		err = withErrorCode(err, "BUCKET_REFUSED")
	}
	return length, err
}

// requestBucket sends a PUT that uploads size bytes from body, or a GET if body is nil. If the response has
// the expected status, the response body is passed to handleBody.
func (s *service) requestBucket(
	ctx context.Context,
	to presignedURL,
	body io.Reader,
	size int64,
	expected int,
	handleBody func(io.Reader) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idleTimer := time.AfterFunc(bucketIdleTimeout, func() {
		cancel(fmt.Errorf("it was silent for %v", bucketIdleTimeout))
	})
	defer idleTimer.Stop()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, to.URL, nil)
	if err != nil {
		// The original error is withheld because it would reveal the URL's signature.
		return forbiddenURLError("the link is no address")
	}
	if body != nil {
		request.Method = http.MethodPut
		request.Body = io.NopCloser(bucketReader{body, idleTimer})
		request.ContentLength = size
	}
	for name, value := range to.Headers {
		request.Header.Set(name, value)
	}
	response, err := s.egress.roundTrip(request, to.Own)
	if refusal, ok := errors.AsType[forbiddenURLError](err); ok {
		return refusal
	} else if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer response.Body.Close()
	if response.StatusCode == expected {
		return handleBody(bucketReader{response.Body, idleTimer})
	}
	errorBody, _ := io.ReadAll(io.LimitReader(response.Body, 1024))
	statusErr := bucketStatusError{status: response.StatusCode}
	if found := s3ErrorCodePattern.FindSubmatch(errorBody); found != nil {
		statusErr.code = string(found[1])
	}
	return statusErr
}

type pushRequest struct {
	presignedURL
	Names []ChunkID
}

// pushToBucket uploads the concatenation of the named chunks as one object, and retries after transient
// errors.
func (s *service) pushToBucket(ctx context.Context, r pushRequest) (any, error) {
	s.lock.Lock()
	found, missing := s.lookUp(r.Names)
	s.lock.Unlock()
	if len(missing) > 0 {
		return nil, chunkNotFoundError(missing[0])
	}
	size := int64(0)
	for _, chunk := range found {
		size += chunk.size
	}
	for attempt := 1; ; attempt++ {
		err := s.pushOnce(ctx, r, size)
		if err == nil {
			return nil, nil
		}
		if attempt == maxPushAttempts || ctx.Err() != nil || !isTransient(err) {
			return nil, withErrorCode(err, "BUCKET_REFUSED")
		}
		time.Sleep(time.Duration(attempt*attempt) * s.pushRetryDelay)
	}
}

// isTransient reports whether a failed upload is worth retrying: the connection broke, or the bucket is
// overloaded.
func isTransient(err error) bool {
	if _, isForbidden := errors.AsType[forbiddenURLError](err); isForbidden {
		return false
	}
	if statusErr, ok := errors.AsType[bucketStatusError](err); ok {
		return statusErr.status >= http.StatusInternalServerError || statusErr.status == http.StatusTooManyRequests
	}
	return true
}

func (s *service) pushOnce(ctx context.Context, r pushRequest, size int64) error {
	body, out := io.Pipe()
	defer body.Close()
	go func() {
		buffer := copyBufferPool.Get().(*[256 << 10]byte)
		defer copyBufferPool.Put(buffer)
		for _, name := range r.Names {
			file, length, err := s.openChunk(name)
			if err == nil {
				_, err = io.CopyBuffer(out, io.LimitReader(file, length), buffer[:])
				file.Close()
			}
			if err != nil {
				out.CloseWithError(err)
				return
			}
		}
		out.Close()
	}()
	return s.requestBucket(ctx, r.presignedURL, body, size, http.StatusOK, func(io.Reader) error { return nil })
}

type pullRequest struct {
	presignedURL
	Pin string
	// Parts lie one after the other in the object, from Offset on.
	Parts  []ChunkInfo
	Offset int64
}

// pullFromBucket downloads a byte range of an object, and stores its chunks as they arrive.
func (s *service) pullFromBucket(ctx context.Context, r pullRequest) (any, error) {
	end := r.Offset
	for _, part := range r.Parts {
		end += part.Size
	}
	r.Headers = map[string]string{"Range": fmt.Sprintf("bytes=%d-%d", r.Offset, end-1)}
	err := s.requestBucket(ctx, r.presignedURL, nil, 0, http.StatusPartialContent, func(content io.Reader) error {
		for _, part := range r.Parts {
			if err := s.Put(r.Pin, part.Name, part.Size, io.LimitReader(content, part.Size)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, withErrorCode(err, "BUCKET_REFUSED")
	}
	return nil, nil
}
