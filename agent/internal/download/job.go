// Package download turns a task's remote files into encrypted chunks, inside the node's chunk store. The
// daemon lists the files and keeps the cache's index; this package handles their bytes.
//
// Each file is received and verified by one goroutine, and its chunks are encrypted and written by others, on
// all cores. A file is reported as stored only after its size and hash were checked.
package download

import (
	"context"
	"io"
	"runtime"
	"sync"
	"sync/atomic"

	"dekuper.io/agent/internal/sealed"
)

const (
	// UnknownSize is the size of a file that no listing describes.
	UnknownSize = -1
	// smallFileConcurrency is how many small files of one input are requested at once.
	smallFileConcurrency = 24
)

var (
	// sealingSlots bounds the full chunks that all downloads hold in memory. No slot waits for the network,
	// so one consumer's slow server cannot hold up another's download.
	sealingSlots = make(chan struct{}, min(runtime.GOMAXPROCS(0)+2, 64))
	// batchConcurrency is how many batches of one input are received at once. Each fills a buffer.
	batchConcurrency = min(max(runtime.GOMAXPROCS(0), 4), 16)

	bufferPool = sync.Pool{New: func() any { return new(sealed.Buffer) }}
)

// File is a file on the Internet.
type File struct {
	// Index is the file's position in the input's listing.
	Index int
	URL   string
	Size  int64
	ETag  string
	// Hash is the expected hash, if known. Head is hashed before the content, like git's blob header.
	Hash struct{ Kind, Hex, Head string }
}

// Link is the consumer's answer for a private file: a presigned URL, or else the content itself.
type Link struct {
	URL     string
	Content []byte
}

// Piece is a range of a decrypted chunk.
type Piece struct {
	Chunk  string `json:"chunk"`
	Offset int64  `json:"offset"`
	Length int64  `json:"length"`
}

// StoredFile says where the content of a verified file is.
type StoredFile struct {
	Index  int      `json:"index"`
	Pieces []*Piece `json:"pieces,omitempty"`
}

// Host connects a download to the daemon and the disk. Its methods are called concurrently.
type Host interface {
	// NextBatch returns one file, or several small ones that fit into one chunk, or none at the end.
	NextBatch(context.Context) ([]File, error)
	// Link waits for the consumer's client to give access to a private file.
	Link(context.Context, File) (Link, error)
	// Put stores an encrypted chunk that holds plainBytes of content.
	Put(ctx context.Context, name string, chunk []byte, plainBytes int64) error
	// Stored reports a complete batch.
	Stored(context.Context, []StoredFile) error
}

// Job is the download of one input.
type Job struct {
	Client Client
	Host   Host
	Key    *sealed.Key
	// IsLinked is true if every request needs a new Link. Errors then name the file's own URL.
	IsLinked bool

	rangeBytes int64
	received   atomic.Int64
	problem    atomic.Value
}

// Progress returns the number of bytes received, and the error that is being retried, if any.
func (j *Job) Progress() (received int64, problem string) {
	problem, _ = j.problem.Load().(string)
	return j.received.Load(), problem
}

// Run downloads all batches. No chunk is stored after it has returned.
func (j *Job) Run(ctx context.Context) error {
	batchSlots, fileSlots := make(chan struct{}, batchConcurrency), make(chan struct{}, smallFileConcurrency)
	batches := newGroup(ctx)
	for batches.ctx.Err() == nil {
		files, err := j.Host.NextBatch(batches.ctx)
		if err != nil {
			batches.fail(err)
		}
		if len(files) == 0 {
			break
		}
		batches.start(batchSlots, func() error {
			if len(files) == 1 {
				return j.storeFile(batches.ctx, files[0])
			}
			return j.storePacked(batches.ctx, files, fileSlots)
		})
	}
	return batches.wait()
}

// storeFile gives a file chunks of its own.
func (j *Job) storeFile(ctx context.Context, file File) error {
	chunks := newGroup(ctx)
	reader := j.open(chunks.ctx, file)
	defer reader.disconnect()
	stored := StoredFile{Index: file.Index}
	for isLast := false; !isLast && chunks.ctx.Err() == nil; {
		buffer := bufferPool.Get().(*sealed.Buffer)
		length, err := fill(reader, buffer.Plain())
		if isLast = err == io.EOF; err != nil && !isLast {
			chunks.fail(err)
		} else if length == 0 {
			bufferPool.Put(buffer)
		} else {
			piece := &Piece{Length: length}
			stored.Pieces = append(stored.Pieces, piece)
			j.startSealing(chunks, buffer, piece)
		}
	}
	if err := chunks.wait(); err != nil {
		return err
	}
	return j.Host.Stored(ctx, []StoredFile{stored})
}

// storePacked puts small files into one chunk.
func (j *Job) storePacked(ctx context.Context, files []File, slots chan struct{}) error {
	buffer := bufferPool.Get().(*sealed.Buffer)
	work := newGroup(ctx)
	stored := make([]StoredFile, len(files))
	var pieces []*Piece
	var offset int64
	for at, file := range files {
		if file.Size < 0 || file.Size > sealed.MaxPart-offset {
			work.fail(PermanentError("its small files do not fit into a chunk"))
			break
		}
		stored[at].Index = file.Index
		if file.Size > 0 {
			stored[at].Pieces = []*Piece{{Offset: offset, Length: file.Size}}
			pieces = append(pieces, stored[at].Pieces...)
		}
		content := buffer.Plain()[offset:][:file.Size]
		offset += file.Size
		work.start(slots, func() error { return j.readWhole(work.ctx, file, content) })
	}
	work.running.Wait()
	if len(pieces) > 0 && work.ctx.Err() == nil {
		j.startSealing(work, buffer, pieces...)
	}
	if err := work.wait(); err != nil {
		return err
	}
	return j.Host.Stored(ctx, stored)
}

func (j *Job) readWhole(ctx context.Context, file File, content []byte) error {
	reader := j.open(ctx, file)
	defer reader.disconnect()
	if _, err := fill(reader, content); err != nil {
		return err
	}
	// The reader verifies the file when it reaches the end.
	_, err := io.Copy(io.Discard, reader)
	return err
}

// startSealing stores the consecutive pieces in a buffer as one chunk, and notes its name in them.
func (j *Job) startSealing(work *group, buffer *sealed.Buffer, pieces ...*Piece) {
	work.start(sealingSlots, func() error {
		defer bufferPool.Put(buffer)
		last := pieces[len(pieces)-1]
		length := last.Offset + last.Length
		name, chunk := buffer.Seal(j.Key, int(length))
		for _, piece := range pieces {
			piece.Chunk = name
		}
		return j.Host.Put(work.ctx, name, chunk, length)
	})
}

// fill reads until the buffer is full. Unlike io.ReadFull, it passes on every error unchanged.
func fill(reader io.Reader, buffer []byte) (filled int64, err error) {
	for filled < int64(len(buffer)) && err == nil {
		var length int
		length, err = reader.Read(buffer[filled:])
		filled += int64(length)
	}
	return filled, err
}
