package activity

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"
	"os"
	"syscall"
)

// fileEnd is what a file's format shows about its end.
type fileEnd int

const (
	unknown fileEnd = iota
	complete
	truncated
)

const (
	zipBegin, zipEnd = "PK\x03\x04", "PK\x05\x06"
	// longestZipEnd is the last record of a ZIP archive with the longest comment.
	longestZipEnd = 22 + 1<<16
	// longestHeader bounds the memory for reading a safetensors file. It holds about 100,000 tensors.
	longestHeader = 16 << 20
)

// IsTruncated reports whether a file lacks the end that its first bytes promise.
func IsTruncated(path string) bool { return endOf(path) == truncated }

// endOf recognizes ZIP archives, which torch.save, NumPy and Keras write, and safetensors.
func endOf(path string) fileEnd {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return unknown
	}
	defer file.Close()
	size, _ := file.Seek(0, io.SeekEnd)
	var begin [10]byte
	if _, err := file.ReadAt(begin[:], 0); err != nil {
		return unknown
	}
	if header := binary.LittleEndian.Uint64(begin[:]); string(begin[8:]) == `{"` && header <= longestHeader {
		return endOfSafetensors(file, int64(header), size)
	}
	if !bytes.HasPrefix(begin[:], []byte(zipBegin)) {
		return unknown
	}
	last := make([]byte, min(size, longestZipEnd))
	switch _, err := file.ReadAt(last, size-int64(len(last))); {
	case err != nil:
		return unknown
	case !bytes.Contains(last, []byte(zipEnd)):
		return truncated
	}
	return complete
}

func endOfSafetensors(file io.ReaderAt, header, size int64) fileEnd {
	if size < 8+header {
		return truncated
	}
	var tensors map[string]struct {
		Offsets [2]int64 `json:"data_offsets"`
	}
	if json.NewDecoder(io.NewSectionReader(file, 8, header)).Decode(&tensors) != nil {
		return unknown
	}
	for _, tensor := range tensors {
		if tensor.Offsets[1] > size-8-header {
			return truncated
		}
	}
	return complete
}
