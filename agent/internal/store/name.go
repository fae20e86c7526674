package store

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// maxSealed is the size of the largest chunk: 8 MiB, its head and its tag.
const maxChunkBytes = 8<<20 + 81

// Name is the SHA-256 of a chunk. As text it is 0x and 64 hex digits.
type ChunkID [sha256.Size]byte

func (n ChunkID) String() string { return "0x" + hex.EncodeToString(n[:]) }

// MarshalText writes the name for JSON.
func (n ChunkID) MarshalText() ([]byte, error) { return []byte(n.String()), nil }

// UnmarshalText reads what MarshalText writes.
func (n *ChunkID) UnmarshalText(text []byte) error {
	digits, _ := strings.CutPrefix(string(text), "0x")
	if len(digits) == 2*len(n) {
		if _, err := hex.Decode(n[:], []byte(digits)); err == nil {
			return nil
		}
	}
	return codedErrorf("MESSAGE_INVALID", "%.80q is no name of a part.", text)
}
