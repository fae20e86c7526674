package store

import (
	"bytes"
	"context"
	"io"
)

type saltedRequest struct {
	Pin  string
	From []string // Prefixes of pins.
	Salt Name
}

// addSalted adds to a pin those chunks of other pins that are sealed under a salt. A chunk has its salt behind its first byte.
func (s *Store) addSalted(ctx context.Context, r saltedRequest) (any, error) {
	var names []Name
	head := make([]byte, 1+len(r.Salt))
	for _, part := range s.Parts(r.From...) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		file, _, err := s.open(part.Name)
		if err != nil {
			continue // whoever reads the pin hears that it is missing
		}
		_, err = io.ReadFull(file, head)
		file.Close()
		if err == nil && bytes.Equal(head[1:], r.Salt[:]) {
			names = append(names, part.Name)
		}
	}
	_, err := s.Add(r.Pin, names)
	return nil, err
}
