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
type formatStatus int

const (
	formatUnknown formatStatus = iota
	formatComplete
	formatTruncated
)

const (
	zipHeaderSignature, zipEndSignature = "PK\x03\x04", "PK\x05\x06"
	// longestZipEnd is the last record of a ZIP archive with the longest comment.
	maxZipEndRecordBytes = 22 + 1<<16
	// longestHeader bounds the memory for reading a safetensors file. It holds about 100,000 tensors.
	maxSafetensorsHeaderBytes = 16 << 20
)

// IsTruncated reports whether a file lacks the end that its first bytes promise.
func IsTruncated(path string) bool { return checkFormat(path) == formatTruncated }

// endOf recognizes ZIP archives, which torch.save, NumPy and Keras write, and safetensors.
func checkFormat(path string) formatStatus {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return formatUnknown
	}
	defer file.Close()
	size, _ := file.Seek(0, io.SeekEnd)
	var prefix [10]byte
	if _, err := file.ReadAt(prefix[:], 0); err != nil {
		return formatUnknown
	}
	if headerBytes := binary.LittleEndian.Uint64(prefix[:]); string(prefix[8:]) == `{"` && headerBytes <= maxSafetensorsHeaderBytes {
		return checkSafetensors(file, int64(headerBytes), size)
	}
	if !bytes.HasPrefix(prefix[:], []byte(zipHeaderSignature)) {
		return formatUnknown
	}
	tail := make([]byte, min(size, maxZipEndRecordBytes))
	switch _, err := file.ReadAt(tail, size-int64(len(tail))); {
	case err != nil:
		return formatUnknown
	case !bytes.Contains(tail, []byte(zipEndSignature)):
		return formatTruncated
	}
	return formatComplete
}

func checkSafetensors(file io.ReaderAt, headerBytes, size int64) formatStatus {
	if size < 8+headerBytes {
		return formatTruncated
	}
	var tensors map[string]struct {
		Offsets [2]int64 `json:"data_offsets"`
	}
	if json.NewDecoder(io.NewSectionReader(file, 8, headerBytes)).Decode(&tensors) != nil {
		return formatUnknown
	}
	for _, tensor := range tensors {
		if tensor.Offsets[1] > size-8-headerBytes {
			return formatTruncated
		}
	}
	return formatComplete
}
