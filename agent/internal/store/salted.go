package store

import (
	"bytes"
	"context"
	"io"
)

type pinBySaltRequest struct {
	Pin  string
	From []string // Prefixes of pins.
	Salt ChunkID
}

// addSalted adds to a pin those chunks of other pins that are sealed under a salt. A chunk has its salt behind its first byte.
func (s *Store) pinBySalt(ctx context.Context, r pinBySaltRequest) (any, error) {
	var names []ChunkID
	header := make([]byte, 1+len(r.Salt))
	for _, chunk := range s.Chunks(r.From...) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		file, _, err := s.openChunk(chunk.Name)
		if err != nil {
			continue // whoever reads the pin hears that it is missing
		}
		_, err = io.ReadFull(file, header)
		file.Close()
		if err == nil && bytes.Equal(header[1:], r.Salt[:]) {
			names = append(names, chunk.Name)
		}
	}
	_, err := s.AddToPin(r.Pin, names)
	return nil, err
}
