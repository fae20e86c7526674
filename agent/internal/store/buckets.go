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
	// bucketSilence is the longest time without a byte to or from a bucket.
	bucketIdleTimeout = 30 * time.Second
	// pushTries is how often a file is sent if the bucket has a passing fault. A large checkpoint has hundreds.
	maxPushAttempts = 3
)

var s3ErrorCodePattern = regexp.MustCompile(`<Code>(\w+)<`)

// link is a presigned URL, with the headers that its signature covers. Own are the provider's public addresses, which it may not reach.
type presignedURL struct {
	URL     string
	Headers map[string]string
	Own     []string
}

// answered is a status that the request did not expect.
type bucketStatusError struct {
	status int
	code   string
}

func (e bucketStatusError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("the bucket answered %d %s", e.status, e.code))
}

// moving is a stream whose every byte sets a timer back. Its errors are the bucket's, unless they have their own.
type bucketReader struct {
	io.Reader
	idleTimer *time.Timer
}

func (r bucketReader) Read(buffer []byte) (int, error) {
	length, err := r.Reader.Read(buffer)
	if r.idleTimer.Reset(bucketIdleTimeout); err != nil && err != io.EOF {
		err = withErrorCode(err, "BUCKET_REFUSED")
	}
	return length, err
}

// exchange sends `size` bytes, or asks for a file if there is no body. `take` gets the answer if that has the expected status.
func (s *service) requestBucket(ctx context.Context, to presignedURL, body io.Reader, size int64, expected int, handleBody func(io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idleTimer := time.AfterFunc(bucketIdleTimeout, func() { cancel(fmt.Errorf("it was silent for %v", bucketIdleTimeout)) })
	defer idleTimer.Stop()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, to.URL, nil)
	if err != nil {
		return forbiddenURLError("the link is no address") // The error would show its signature.
	}
	if body != nil {
		request.Method, request.Body, request.ContentLength = http.MethodPut, io.NopCloser(bucketReader{body, idleTimer}), size
	}
	for name, value := range to.Headers {
		request.Header.Set(name, value)
	}
	response, err := s.egress.roundTrip(request, to.Own)
	if refusal := forbiddenURLError(""); errors.As(err, &refusal) {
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

// push writes chunks into a file of a bucket, one after the other.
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
		statusErr, isAnswer := errors.AsType[bucketStatusError](err)
		_, isClosed := errors.AsType[forbiddenURLError](err)
		if attempt == maxPushAttempts || isClosed || ctx.Err() != nil || isAnswer && statusErr.status < 500 && statusErr.status != http.StatusTooManyRequests {
			return nil, withErrorCode(err, "BUCKET_REFUSED")
		}
		time.Sleep(time.Duration(attempt*attempt) * s.pushRetryDelay)
	}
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
	Pin          string
	Name         ChunkID
	Offset, Size int64
}

// pull stores a range of a bucket's file as a chunk.
func (s *service) pullFromBucket(ctx context.Context, r pullRequest) (any, error) {
	r.Headers = map[string]string{"Range": fmt.Sprintf("bytes=%d-%d", r.Offset, r.Offset+r.Size-1)}
	err := s.requestBucket(ctx, r.presignedURL, nil, 0, http.StatusPartialContent, func(content io.Reader) error {
		return s.Put(r.Pin, r.Name, r.Size, io.LimitReader(content, r.Size))
	})
	if err != nil {
		return nil, withErrorCode(err, "BUCKET_REFUSED")
	}
	return nil, nil
}
