package store

import (
	"bytes"
	"context"
	"io"
)

type pinBySaltRequest struct {
	Pin string
	// From selects the pins to search by the prefixes of their names.
	From []string
	Salt ChunkID
}

// pinBySalt searches the pins selected by r.From for chunks encrypted with r.Salt, and adds the matches to
// r.Pin. A chunk's salt starts at byte offset 1.
func (s *Store) pinBySalt(ctx context.Context, r pinBySaltRequest) (any, error) {
	var names []ChunkID
	header := make([]byte, 1+len(r.Salt))
	for _, chunk := range s.Chunks(r.From...) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		file, _, err := s.openChunk(chunk.Name)
		if err != nil {
			// The chunk is reported as missing later, when a client tries to read it.
			continue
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
