package store

import (
	"errors"
	"fmt"
	"syscall"
)

// codedError is an error with one of the codes in packages/protocol/src/base/error-catalogue.ts.
type codedError struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (e codedError) Error() string { return e.Message }

func codedErrorf(code, format string, values ...any) error {
	return codedError{code, fmt.Sprintf(format, values...)}
}

// withErrorCode converts err to a codedError. An existing code is kept, out-of-space errors get DISK_FULL,
// and all others get defaultCode.
func withErrorCode(err error, defaultCode string) codedError {
	var coded codedError
	switch {
	case errors.As(err, &coded):
		return coded
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return codedError{"DISK_FULL", "The node's disk is full."}
	}
	return codedError{defaultCode, err.Error()}
}

func chunkNotFoundError(name ChunkID) error {
	return codedErrorf("BLOB_NOT_FOUND", "This node does not have the part %s.", name)
}
