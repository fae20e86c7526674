package download

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"strings"
	"time"
)

const (
	firstRetryDelay = 200 * time.Millisecond
	maxRetryDelay   = time.Minute
	// maxRenewals limits how often a file's presigned URL is renewed without a byte arriving.
	maxRenewals = 3
	// Larger files are requested in ranges of this size, because Hugging Face does not serve its largest
	// files whole.
	defaultRangeBytes = 8 << 30
)

var hashFunctions = map[string]func() hash.Hash{"sha256": sha256.New, "sha1": sha1.New, "md5": md5.New}

// fileReader reads a remote file. It resumes after a broken connection, and retries until its context ends.
// It returns io.EOF only if the content has the expected size and hash.
type fileReader struct {
	ctx  context.Context
	job  *Job
	file File
	// hash is nil if the content cannot be verified.
	hash hash.Hash
	// body is the open response, if any. rangeEnd is the offset at which it should end.
	body             io.ReadCloser
	offset, rangeEnd int64
	retryDelay       time.Duration
	renewals         int
	isLinkExpired    bool
}

func (j *Job) open(ctx context.Context, file File) *fileReader {
	r := &fileReader{ctx: ctx, job: j, file: file, retryDelay: firstRetryDelay}
	// An empty object is never requested, so there is no telling whether its ETag is an MD5 hash.
	if newHash := hashFunctions[file.Hash.Kind]; newHash != nil && (file.Hash.Kind != "md5" || file.Size != 0) {
		r.hash = newHash()
		r.hash.Write([]byte(file.Hash.Head))
	}
	return r
}

func (r *fileReader) Read(buffer []byte) (int, error) {
	for r.body != nil || r.offset != r.file.Size {
		length, err := r.readOnce(buffer)
		if err != nil {
			r.disconnect()
			err = r.prepareRetry(err)
		}
		if length > 0 || err != nil {
			return length, err
		}
	}
	if r.hash != nil {
		if got := hex.EncodeToString(r.hash.Sum(nil)); got != r.file.Hash.Hex {
			return 0, permanentf("%s has the hash %s, not %s", withoutQuery(r.file.URL), got, r.file.Hash.Hex)
		}
	}
	return 0, io.EOF
}

func (r *fileReader) readOnce(buffer []byte) (int, error) {
	if r.body == nil {
		if err := r.connect(); err != nil {
			return 0, err
		}
	}
	length, err := r.body.Read(buffer)
	r.offset += int64(length)
	if r.file.Size != UnknownSize && r.offset > r.file.Size {
		return 0, permanentf("it has more than %d bytes", r.file.Size)
	}
	if length > 0 {
		if r.hash != nil {
			r.hash.Write(buffer[:length])
		}
		r.retryDelay, r.renewals = firstRetryDelay, 0
		r.job.received.Add(int64(length))
		r.job.problem.Store("")
	}
	if err != io.EOF {
		return length, err
	}
	r.disconnect()
	if r.file.Size == UnknownSize {
		r.file.Size = r.offset
	} else if r.offset != r.rangeEnd && r.offset != r.file.Size {
		return length, fmt.Errorf("it ended after %d of %d bytes", r.offset, r.file.Size)
	}
	return length, nil
}

// connect requests the rest of the file, or its next range.
func (r *fileReader) connect() error {
	wanted := request{url: r.file.URL, etag: r.file.ETag, isSigned: r.job.IsLinked}
	r.rangeEnd = r.file.Size
	if most := cmp.Or(r.job.rangeBytes, defaultRangeBytes); r.file.Size > most {
		r.rangeEnd = min(r.file.Size, r.offset+most)
		wanted.byteRange = fmt.Sprintf("bytes=%d-%d", r.offset, r.rangeEnd-1)
	} else if r.offset > 0 {
		wanted.byteRange = fmt.Sprintf("bytes=%d-", r.offset)
	}
	if r.job.IsLinked || r.isLinkExpired {
		link, err := r.job.Host.Link(r.ctx, r.file)
		if err != nil {
			return err
		}
		if link.URL == "" {
			r.body = io.NopCloser(bytes.NewReader(link.Content))
			return r.skipReceived()
		}
		wanted.url, r.isLinkExpired = link.URL, false
		if !r.job.IsLinked {
			r.file.URL = link.URL
		}
	}
	response, err := r.job.Client.get(r.ctx, wanted)
	if err != nil {
		return err
	}
	r.body = response.Body
	// The ETag of a KMS-encrypted object looks like an MD5 hash, but is not one.
	if r.file.Hash.Kind == "md5" && strings.HasPrefix(response.Header.Get("X-Amz-Server-Side-Encryption"), "aws:kms") {
		r.hash = nil
	}
	if response.StatusCode == http.StatusPartialContent {
		return nil
	}
	return r.skipReceived()
}

// skipReceived advances a body that starts at the file's first byte.
func (r *fileReader) skipReceived() error {
	_, err := io.CopyN(io.Discard, r.body, r.offset)
	return withoutOwnAddresses(err)
}

func (r *fileReader) disconnect() {
	if r.body != nil {
		r.body.Close()
		r.body = nil
	}
}

// prepareRetry waits until the next request may be sent, or returns the error that ends the download.
func (r *fileReader) prepareRetry(err error) error {
	source := withoutQuery(r.file.URL)
	why := fmt.Sprintf("%v (%s)", err, source)
	if _, ok := errors.AsType[PermanentError](err); ok {
		return PermanentError(why)
	}
	if errors.Is(err, errLinkExpired) {
		r.isLinkExpired = true
		if r.renewals++; r.renewals <= maxRenewals {
			return nil
		}
		if r.job.IsLinked {
			return permanentf("new links are refused too (%s)", source)
		}
		return permanentf("%s: the bucket refuses new links too", source)
	}
	if seconds, ok := errors.AsType[RateLimitError](err); ok {
		// The countdown shows the client that the node has not stalled.
		for left := int(seconds); left > 0; left-- {
			r.wait(time.Second, fmt.Sprintf("waiting %d s: %s", left, why))
		}
	} else {
		r.wait(r.retryDelay, why)
		r.retryDelay = min(2*r.retryDelay, maxRetryDelay)
	}
	return context.Cause(r.ctx)
}

func (r *fileReader) wait(delay time.Duration, problem string) {
	r.job.problem.Store(problem)
	select {
	case <-time.After(delay):
	case <-r.ctx.Done():
	}
}
