package store

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// maxChunkBytes is the largest size of an encrypted chunk: 8 MiB of data, a header and an authentication tag.
const maxChunkBytes = 8<<20 + 81

// ChunkID is the SHA-256 of an encrypted chunk, which also serves as its name. Its text form is 0x and 64 hex
// digits.
type ChunkID [sha256.Size]byte

func (n ChunkID) String() string { return "0x" + hex.EncodeToString(n[:]) }

// MarshalText implements encoding.TextMarshaler, so that JSON holds the ID in hexadecimal.
func (n ChunkID) MarshalText() ([]byte, error) { return []byte(n.String()), nil }

// UnmarshalText parses 64 hex digits with an optional 0x prefix.
func (n *ChunkID) UnmarshalText(text []byte) error {
	digits, _ := strings.CutPrefix(string(text), "0x")
	if len(digits) == 2*len(n) {
		if _, err := hex.Decode(n[:], []byte(digits)); err == nil {
			return nil
		}
	}
	return codedErrorf("MESSAGE_INVALID", "%.80q is no name of a part.", text)
}
