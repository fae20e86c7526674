package store

import (
	"context"
	"errors"
	"time"

	"dekuper.io/agent/internal/download"
	"dekuper.io/agent/internal/sealed"
)

const downloadProgressInterval = 500 * time.Millisecond

// sourceFailure carries a download's classified errors between the store and the daemon. The types of all
// messages in this file are in oracle/src/storage/chunks/download-calls.ts.
type sourceFailure struct {
	Unfit       string `json:"unfit,omitempty"`
	WaitSeconds int    `json:"waitSeconds,omitempty"`
}

// answerOrFailure turns a classified error into an answer.
func answerOrFailure(answer any, err error) (any, error) {
	if why, ok := errors.AsType[download.PermanentError](err); ok {
		return sourceFailure{Unfit: string(why)}, nil
	}
	if seconds, ok := errors.AsType[download.RateLimitError](err); ok {
		return sourceFailure{WaitSeconds: int(seconds)}, nil
	}
	return answer, err
}

type sourceAccess struct {
	downloadPolicy
	Token string
}

func (s *service) clientFor(access sourceAccess) download.Client {
	return download.Client{Transport: newDownloadTransport(&s.egress, access.downloadPolicy), Token: access.Token}
}

type listingRequest struct {
	sourceAccess
	URL string
}

func (s *service) readListing(ctx context.Context, r listingRequest) (any, error) {
	return answerOrFailure(s.clientFor(r.sourceAccess).GetPage(ctx, r.URL))
}

type downloadRequest struct {
	sourceAccess
	Transfer int64
	Pin      string
	// Seed and Salt belong to the node's own key for this input, never to a task's key.
	Seed, Salt ChunkID
	IsLinked   bool
}

// downloadInput stores the files that the daemon hands out, and pins their chunks. A failure drops the pin.
func (s *service) downloadInput(ctx context.Context, r downloadRequest) (any, error) {
	key, err := sealed.NewKey(r.Seed[:], r.Salt[:])
	if err != nil {
		return nil, err
	}
	host := downloadHost{s, r.Transfer, r.Pin}
	job := &download.Job{Client: s.clientFor(r.sourceAccess), Host: host, Key: key, IsLinked: r.IsLinked}
	ended := make(chan error)
	go func() { ended <- job.Run(ctx) }()
	for ticks := time.Tick(downloadProgressInterval); ; {
		select {
		case <-ticks:
			received, problem := job.Progress()
			progress := map[string]any{"received": received, "problem": problem}
			s.daemon.notify("downloading", host.message("progress", progress))
		case err := <-ended:
			if err != nil {
				// If this fails, the daemon drops the pin later.
				_ = s.DropPins(r.Pin)
			}
			return answerOrFailure(struct{}{}, err)
		}
	}
}

// downloadHost implements download.Host.
type downloadHost struct {
	store    *service
	transfer int64
	pin      string
}

func (h downloadHost) message(name string, request any) any {
	return map[string]any{"transfer": h.transfer, "name": name, "request": request}
}

func (h downloadHost) ask(ctx context.Context, name string, request, answer any) error {
	return h.store.daemon.call(ctx, "downloading", h.message(name, request), answer)
}

func (h downloadHost) NextBatch(ctx context.Context) (files []download.File, err error) {
	err = h.ask(ctx, "nextBatch", nil, &files)
	return files, err
}

func (h downloadHost) Link(ctx context.Context, file download.File) (download.Link, error) {
	var answer struct {
		download.Link
		sourceFailure
	}
	err := h.ask(ctx, "link", map[string]any{"index": file.Index, "url": file.URL}, &answer)
	if answer.Unfit != "" {
		err = download.PermanentError(answer.Unfit)
	} else if answer.WaitSeconds > 0 {
		err = download.RateLimitError(answer.WaitSeconds)
	}
	return answer.Link, err
}

func (h downloadHost) Put(ctx context.Context, name string, chunk []byte, plainBytes int64) error {
	var id ChunkID
	if err := id.UnmarshalText([]byte(name)); err != nil {
		return err
	}
	if err := h.ask(ctx, "reserve", plainBytes, new(any)); err != nil {
		return err
	}
	return h.store.putUnverified(h.pin, id, chunk)
}

func (h downloadHost) Stored(ctx context.Context, files []download.StoredFile) error {
	return h.ask(ctx, "stored", files, new(any))
}
