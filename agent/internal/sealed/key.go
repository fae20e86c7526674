// Package sealed seals folders into parts that only the task's key opens, and opens them again.
package sealed

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
)

// MaxPart is the maximum plain size of a part, in bytes.
const MaxPart = 8 << 20

const (
	version   = 1
	keyBytes  = 32
	headBytes = 1 + 2*keyBytes // version, salt, label
	tagBytes  = 16
	maxSealed = headBytes + MaxPart + tagBytes
)

// Key is a task's key. A sealed part is
//
//	0x01 || salt (32) || label (32) || AES-256-GCM || tag (16)
//
// The label is an HMAC of the content's sha-256, and its first 12 bytes are the nonce: the same data gives the same part.
type Key struct {
	salt   []byte
	labels []byte
	data   cipher.AEAD
	// Others open the parts that have their salts.
	Others []*Key
}

// NewKey derives a task's key from its secret seed and its public salt, 32 bytes each.
func NewKey(seed, salt []byte) (*Key, error) {
	if len(seed) != keyBytes || len(salt) != keyBytes {
		return nil, fmt.Errorf("seed and salt have %d bytes each, got %d and %d", keyBytes, len(seed), len(salt))
	}
	data, err := hkdf.Key(sha256.New, seed, salt, "dekuper task data 1", keyBytes)
	if err != nil {
		return nil, err
	}
	labels, err := hkdf.Key(sha256.New, seed, salt, "dekuper task labels 1", keyBytes)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(data)
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}
	return &Key{salt: bytes.Clone(salt), labels: labels, data: gcm}, nil
}

// Seal seals at most MaxPart bytes. The name is the sha-256 of the part: 0x and 64 hex digits.
func (k *Key) Seal(plain []byte) (name string, part []byte) {
	buffer := make([]byte, headBytes+len(plain), headBytes+len(plain)+tagBytes)
	copy(buffer[headBytes:], plain)
	return k.sealInPlace(buffer, nil)
}

// sealInPlace seals the plain bytes that follow room for the head. The buffer's capacity has room for the tag.
//
// The label follows from digests, the SHA-256 of each of the content's pieces. With nil, the content is one piece.
func (k *Key) sealInPlace(buffer, digests []byte) (name string, part []byte) {
	head, plain := buffer[:headBytes], buffer[headBytes:]
	if digests == nil {
		digests = pieceDigests(plain, []int64{int64(len(plain))})
	}
	head[0] = version
	copy(head[1:], k.salt)
	copy(head[1+keyBytes:], k.label(digests))
	part = k.data.Seal(head, nonce(head), plain, head)
	return nameOf(sha256.Sum256(part)), part
}

func (k *Key) label(of []byte) []byte {
	label := hmac.New(sha256.New, k.labels)
	label.Write(of)
	return label.Sum(nil)
}

// Open decrypts a part in place. It fails if another key sealed the part, or if a byte was changed.
func (k *Key) Open(part []byte) ([]byte, error) {
	if len(part) < headBytes+tagBytes || part[0] != version {
		return nil, errors.New("this is not a sealed part")
	}
	head := part[:headBytes]
	if k = k.forHead(head); !bytes.Equal(head[1:1+keyBytes], k.salt) {
		return nil, errors.New("the part was not sealed under this task's key")
	}
	plain, err := k.data.Open(part[headBytes:headBytes], nonce(head), part[headBytes:], head)
	if err != nil {
		return nil, errors.New("the part was changed, or sealed under another key")
	}
	return plain, nil
}

// forHead returns the one of Others that has a part's salt, or else k.
func (k *Key) forHead(head []byte) *Key {
	salt := head[1 : 1+keyBytes]
	for _, other := range k.Others {
		if bytes.Equal(salt, other.salt) && !bytes.Equal(salt, k.salt) {
			return other
		}
	}
	return k
}

func nonce(head []byte) []byte {
	return head[1+keyBytes:][:12]
}

func nameOf(digest [sha256.Size]byte) string {
	return "0x" + hex.EncodeToString(digest[:])
}
