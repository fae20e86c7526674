package activity

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"
	"os"
	"syscall"
)

// formatStatus says whether a file is complete, judging by the structure of its format.
type formatStatus int

const (
	formatUnknown formatStatus = iota
	formatComplete
	formatTruncated
)

const (
	zipHeaderSignature = "PK\x03\x04"
	zipEndSignature    = "PK\x05\x06"
	// maxZipEndRecordBytes bounds a ZIP archive's end-of-central-directory record, including its comment.
	maxZipEndRecordBytes = 22 + 1<<16
	// maxSafetensorsHeaderBytes bounds the memory used to parse a header. It is enough for about 100,000
	// tensors.
	maxSafetensorsHeaderBytes = 16 << 20
)

// IsTruncated reports whether a file starts like a ZIP archive or a safetensors file, but ends too early.
func IsTruncated(path string) bool { return checkFormat(path) == formatTruncated }

// checkFormat checks whether a file is complete. It recognizes safetensors files, and the ZIP archives that
// torch.save, NumPy and Keras write.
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
	headerBytes := binary.LittleEndian.Uint64(prefix[:])
	isSafetensors := string(prefix[8:]) == `{"` && headerBytes <= maxSafetensorsHeaderBytes
	if isSafetensors {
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

// checkSafetensors checks that the file is long enough for every tensor that its JSON header lists.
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
