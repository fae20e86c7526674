package sealed

// Buffer has room for one chunk, which is encrypted without being copied.
type Buffer [maxSealed]byte

// Plain returns the MaxPart bytes into which the content is written.
func (b *Buffer) Plain() []byte { return b[headBytes:][:MaxPart] }

// Seal is like Key.Seal for the first length bytes of Plain, which it overwrites.
func (b *Buffer) Seal(key *Key, length int) (name string, chunk []byte) {
	return key.sealInPlace(b[:headBytes+length], nil)
}
