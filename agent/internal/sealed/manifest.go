package sealed

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"
)

// A manifest is a cryptographic commitment to the plaintext of a task's delivered files and symlinks. It lets
// a receipt prove what was delivered to somebody who lacks the task's key. The format is described in
// docs/reference/receipts.md, and parsed by packages/protocol/src/receipt/manifest.ts.
//
// Building a manifest needs no extra pass over the files, because it reuses the digests that were computed to
// encrypt the chunks. The digests are stored separately from the file index, so a client downloads them only
// to write a receipt.
type manifest struct {
	// Root is the hash of all leaves in sorted order. A leaf is the salted hash of one file or symlink.
	Root string `json:"root"`
	// Seed is the AES-CTR key whose key stream provides the salt of each leaf.
	Seed string `json:"seed"`
	// Digests names the chunks that hold the files' digests. The digests are in the same order as the files
	// in the snapshot's index.
	Digests []string `json:"digests"`
}

const leafSaltBytes = 16

// manifestOf returns a snapshot's manifest and the concatenated digests of its files, which the caller must
// store. Both are nil if any file has no digest. indexNames names the chunks that hold the snapshot's index.
func manifestOf(key *Key, index *tree, indexNames []string) (found *manifest, digests []byte) {
	seed := key.label([]byte("manifest" + strings.Join(indexNames, "")))
	leaves := make([][sha256.Size]byte, 0, len(index.Files)+len(index.Links))
	salts := keyStream(seed, leafSaltBytes*cap(leaves))
	var entry []byte
	add := func(kind byte, size int64, digest [sha256.Size]byte, path string) {
		entry = append(append(entry[:0], salts[leafSaltBytes*len(leaves):][:leafSaltBytes]...), kind)
		entry = append(append(binary.BigEndian.AppendUint64(entry, uint64(size)), digest[:]...), path...)
		leaves = append(leaves, sha256.Sum256(entry))
	}
	digests = make([]byte, 0, sha256.Size*len(index.Files))
	for _, file := range index.Files {
		digest, ok := file.digest()
		if !ok {
			return nil, nil
		}
		digests = append(digests, digest[:]...)
		add('f', file.Size, digest, file.Path)
	}
	for _, link := range index.Links {
		// Replace invalid UTF-8 as the JSON encoder does, so that the hash matches the target in the index.
		target := []byte(string([]rune(link.Target)))
		add('l', int64(len(target)), sha256.Sum256(target), link.Path)
	}
	slices.SortFunc(leaves, func(a, b [sha256.Size]byte) int { return bytes.Compare(a[:], b[:]) })
	root := sha256.New()
	for i := range leaves {
		root.Write(leaves[i][:])
	}
	return &manifest{
		Root:    nameOf([sha256.Size]byte(root.Sum(nil))),
		Seed:    nameOf([sha256.Size]byte(seed)),
		Digests: []string{},
	}, digests
}

// digest returns the SHA-256 of a file that fits in one chunk, and otherwise the SHA-256 of its chunks'
// digests. ok is false if the file shrank and grew again while being read: that leaves a short chunk in the
// middle, so a verifier would split the file at different offsets.
func (f *treeFile) digest() (digest [sha256.Size]byte, ok bool) {
	isShort := func(piece [3]int64) bool { return piece[2] != MaxPart }
	switch count := len(f.Parts); {
	case len(f.digests) != count*sha256.Size || count > 1 && slices.ContainsFunc(f.Parts[:count-1], isShort):
		return digest, false
	case count == 1:
		return [sha256.Size]byte(f.digests), true
	}
	return sha256.Sum256(f.digests), true
}

// addDigest appends the digest of the chunk's i-th piece to the file's digests.
func (f *treeFile) addDigest(chunk sealedPart, i int) {
	if chunk.digests == nil {
		return
	}
	if digest := slices.Clip(chunk.digests[i*sha256.Size:][:sha256.Size]); f.digests == nil {
		// Sharing the chunk's slice avoids an allocation for each of possibly millions of small files.
		f.digests = digest
	} else {
		f.digests = append(f.digests, digest...)
	}
}

// pieceDigests returns the concatenated SHA-256 digests of a chunk's pieces, the file ranges that are packed
// into the chunk. An unreadable piece has a negative length, and is hashed as empty.
func pieceDigests(plain []byte, lengths []int64) []byte {
	digests := make([]byte, 0, sha256.Size*len(lengths))
	for _, length := range lengths {
		length = max(0, length)
		digest := sha256.Sum256(plain[:length])
		digests = append(digests, digest[:]...)
		plain = plain[length:]
	}
	return digests
}

func keyStream(seed []byte, length int) []byte {
	block, err := aes.NewCipher(seed)
	if err != nil {
		// This cannot happen, because the seed always has the size of an AES key.
		panic(err)
	}
	stream := make([]byte, length)
	cipher.NewCTR(block, make([]byte, aes.BlockSize)).XORKeyStream(stream, stream)
	return stream
}
