package main

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"

	"dekuper.io/agent/internal/paths"
)

// writeNoise saves a checkpoint of pseudorandom bytes, in which no chunk repeats. The daemon times its copy.
func writeNoise(root paths.Root, size string) error {
	bytes, err := strconv.ParseInt(size, 10, 64)
	if err != nil {
		return err
	}
	file, err := os.Create(filepath.Join(root.Checkpoint(), "noise"))
	if err != nil {
		return err
	}
	_, err = io.CopyN(file, rand.NewChaCha8([32]byte{}), bytes)
	// Without Sync, the kernel would write the file to disk while its copy is timed.
	return errors.Join(err, file.Sync(), file.Close())
}
