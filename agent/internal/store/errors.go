package store

import (
	"errors"
	"fmt"
	"syscall"
)

// failure is an error with a code of packages/protocol/src/base/error-catalogue.ts.
type failure struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (f failure) Error() string { return f.Message }

func fail(code, format string, values ...any) error {
	return failure{code, fmt.Sprintf(format, values...)}
}

// failureOf gives an error its code, or `otherwise` if it has none.
func failureOf(err error, otherwise string) failure {
	var known failure
	switch {
	case errors.As(err, &known):
		return known
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return failure{"DISK_FULL", "The node's disk is full."}
	}
	return failure{otherwise, err.Error()}
}

func notHere(name Name) error {
	return fail("BLOB_NOT_FOUND", "This node does not have the part %s.", name)
}
