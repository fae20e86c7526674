package door

import (
	"bufio"
	"encoding/json"
	"io"
)

// longestLine is the maximum length in bytes: other providers and tasks must not fill the door's memory.
const longestLine = 1 << 20

// lines reads lines of JSON from a side that may be hostile.
type lines struct{ *bufio.Scanner }

func newLines(from io.Reader) lines {
	scanner := bufio.NewScanner(from)
	scanner.Buffer(nil, longestLine)
	return lines{scanner}
}

// read returns io.EOF at the end.
func (l lines) read(into any) error {
	if !l.Scan() {
		if err := l.Err(); err != nil {
			return err
		}
		return io.EOF
	}
	return json.Unmarshal(l.Bytes(), into)
}
