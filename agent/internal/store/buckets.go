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
	bucketSilence = 30 * time.Second
	// pushTries is how often a file is sent if the bucket has a passing fault. A large checkpoint has hundreds.
	pushTries = 3
)

var errorCode = regexp.MustCompile(`<Code>(\w+)<`)

// link is a presigned URL, with the headers that its signature covers. Own are the provider's public addresses, which it may not reach.
type link struct {
	URL     string
	Headers map[string]string
	Own     []string
}

// answered is a status that the request did not expect.
type answered struct {
	status int
	code   string
}

func (a answered) Error() string {
	return strings.TrimSpace(fmt.Sprintf("the bucket answered %d %s", a.status, a.code))
}

// moving is a stream whose every byte sets a timer back. Its errors are the bucket's, unless they have their own.
type moving struct {
	io.Reader
	silence *time.Timer
}

func (m moving) Read(into []byte) (int, error) {
	length, err := m.Reader.Read(into)
	if m.silence.Reset(bucketSilence); err != nil && err != io.EOF {
		err = failureOf(err, "BUCKET_REFUSED")
	}
	return length, err
}

// exchange sends `size` bytes, or asks for a file if there is no body. `take` gets the answer if that has the expected status.
func (p *program) exchange(ctx context.Context, to link, body io.Reader, size int64, expected int, take func(io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(bucketSilence, func() { cancel(fmt.Errorf("it was silent for %v", bucketSilence)) })
	defer silence.Stop()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, to.URL, nil)
	if err != nil {
		return closed("the link is no address") // The error would show its signature.
	}
	if body != nil {
		request.Method, request.Body, request.ContentLength = http.MethodPut, io.NopCloser(moving{body, silence}), size
	}
	for name, value := range to.Headers {
		request.Header.Set(name, value)
	}
	answer, err := p.outside.ask(request, to.Own)
	if refusal := closed(""); errors.As(err, &refusal) {
		return refusal
	} else if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer answer.Body.Close()
	if answer.StatusCode == expected {
		return take(moving{answer.Body, silence})
	}
	words, _ := io.ReadAll(io.LimitReader(answer.Body, 1024))
	wrong := answered{status: answer.StatusCode}
	if found := errorCode.FindSubmatch(words); found != nil {
		wrong.code = string(found[1])
	}
	return wrong
}

type pushRequest struct {
	link
	Names []Name
}

// push writes chunks into a file of a bucket, one after the other.
func (p *program) push(ctx context.Context, r pushRequest) (any, error) {
	p.lock.Lock()
	found, missing := p.lookUp(r.Names)
	p.lock.Unlock()
	if len(missing) > 0 {
		return nil, notHere(missing[0])
	}
	size := int64(0)
	for _, one := range found {
		size += one.size
	}
	for try := 1; ; try++ {
		err := p.pushOnce(ctx, r, size)
		if err == nil {
			return nil, nil
		}
		wrong, isAnswer := errors.AsType[answered](err)
		_, isClosed := errors.AsType[closed](err)
		if try == pushTries || isClosed || ctx.Err() != nil || isAnswer && wrong.status < 500 && wrong.status != http.StatusTooManyRequests {
			return nil, failureOf(err, "BUCKET_REFUSED")
		}
		time.Sleep(time.Duration(try*try) * p.pushPause)
	}
}

func (p *program) pushOnce(ctx context.Context, r pushRequest, size int64) error {
	body, out := io.Pipe()
	defer body.Close()
	go func() {
		piece := pieces.Get().(*[256 << 10]byte)
		defer pieces.Put(piece)
		for _, name := range r.Names {
			file, length, err := p.open(name)
			if err == nil {
				_, err = io.CopyBuffer(out, io.LimitReader(file, length), piece[:])
				file.Close()
			}
			if err != nil {
				out.CloseWithError(err)
				return
			}
		}
		out.Close()
	}()
	return p.exchange(ctx, r.link, body, size, http.StatusOK, func(io.Reader) error { return nil })
}

type pullRequest struct {
	link
	Pin          string
	Name         Name
	Offset, Size int64
}

// pull stores a range of a bucket's file as a chunk.
func (p *program) pull(ctx context.Context, r pullRequest) (any, error) {
	r.Headers = map[string]string{"Range": fmt.Sprintf("bytes=%d-%d", r.Offset, r.Offset+r.Size-1)}
	err := p.exchange(ctx, r.link, nil, 0, http.StatusPartialContent, func(content io.Reader) error {
		return p.Put(r.Pin, r.Name, r.Size, io.LimitReader(content, r.Size))
	})
	if err != nil {
		return nil, failureOf(err, "BUCKET_REFUSED")
	}
	return nil, nil
}
