package task

import (
	"bytes"
	"encoding/json"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
)

const (
	// secretPlaceholder replaces each secret in the log.
	secretPlaceholder = "***"
	// minSecretFragmentBytes is the shortest fragment of a secret that is masked by itself. Shorter ones also
	// occur in ordinary output.
	minSecretFragmentBytes = 8
)

var apostrophesPattern = regexp.MustCompile(`'+`)

// Mask is a writer that redacts secrets. Because a secret may be split across writes, Mask holds back any
// trailing bytes that could be the start of a secret.
type Mask struct {
	out     io.Writer
	lock    sync.Mutex // lock guards the fields below.
	secrets [][]byte
	pending []byte
	// maskedPrefixBytes counts the leading bytes of pending that belong to a secret whose placeholder was
	// already written.
	maskedPrefixBytes int
}

// NewMask returns a Mask without any secrets. Register them with Add.
func NewMask(to io.Writer) *Mask { return &Mask{out: to} }

// Add registers a secret. Its individual lines are masked too, as are its quoted forms in shells, Python,
// JSON and URLs.
func (m *Mask) Add(value string) {
	value = strings.TrimSpace(value)
	var quoted bytes.Buffer
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	encoder.Encode(value)
	forms := []string{
		value, strings.ReplaceAll(value, "'", `'\''`), string(quoted.Bytes()[1 : quoted.Len()-2]),
		url.QueryEscape(value), strings.ReplaceAll(url.QueryEscape(value), "+", "%20"),
		// This is how BusyBox quotes a value under `set -x`.
		apostrophesPattern.ReplaceAllString(strings.Trim(value, "'"), `'"$0"'`),
		// These are the two ways in which Python's repr escapes a string.
		strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace(value), strings.ReplaceAll(value, `\`, `\\`),
	}
	for line := range strings.Lines(value) {
		line = strings.TrimSpace(line)
		if len(line) >= minSecretFragmentBytes {
			forms = append(forms, line)
		}
	}
	m.lock.Lock()
	defer m.lock.Unlock()
	for _, form := range forms {
		if form != "" && !slices.ContainsFunc(m.secrets, func(known []byte) bool { return string(known) == form }) {
			m.secrets = append(m.secrets, []byte(form))
		}
	}
}

func (m *Mask) Write(text []byte) (int, error) {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.pending = append(m.pending, text...)
	safeLength := len(m.pending)
	for _, secret := range m.secrets {
		safeLength = min(safeLength, partialSecretStart(m.pending, secret))
	}
	return len(text), m.writeMasked(safeLength)
}

// Redact masks the secrets in a text that is not part of the stream.
func (m *Mask) Redact(text string) string {
	m.lock.Lock()
	defer m.lock.Unlock()
	var redacted strings.Builder
	whole := Mask{out: &redacted, secrets: m.secrets, pending: []byte(text)}
	whole.writeMasked(len(text))
	return redacted.String()
}

// Flush writes the buffered bytes after the command has ended. These bytes may be a truncated secret, so they
// are masked if there are at least minSecretFragmentBytes of them.
func (m *Mask) Flush() error {
	m.lock.Lock()
	defer m.lock.Unlock()
	if len(m.pending) < minSecretFragmentBytes {
		return m.writeMasked(len(m.pending))
	}
	var err error
	if m.maskedPrefixBytes == 0 {
		_, err = io.WriteString(m.out, secretPlaceholder)
	}
	m.pending, m.maskedPrefixBytes = m.pending[:0], 0
	return err
}

// writeMasked writes m.pending[:length], replacing each secret with a placeholder. Overlapping secrets share
// one placeholder.
func (m *Mask) writeMasked(length int) error {
	type span struct{ start, end int }
	var matches []span
	for _, secret := range m.secrets {
		for from := 0; ; from++ {
			i := bytes.Index(m.pending[from:], secret)
			if i < 0 || from+i >= length {
				break
			}
			from += i
			matches = append(matches, span{from, from + len(secret)})
		}
	}
	slices.SortFunc(matches, func(a, b span) int { return a.start - b.start })
	var out []byte
	done := m.maskedPrefixBytes
	for _, match := range matches {
		if match.start >= done {
			out = append(out, m.pending[done:match.start]...)
			out = append(out, secretPlaceholder...)
		}
		done = max(done, match.end)
	}
	out = append(out, m.pending[min(done, length):length]...)
	m.pending = append(m.pending[:0], m.pending[length:]...)
	m.maskedPrefixBytes = max(0, done-length)
	if len(out) == 0 {
		return nil
	}
	_, err := m.out.Write(out)
	return err
}

// partialSecretStart returns the index of the longest suffix of text that is a proper prefix of secret, or
// len(text) if there is none.
func partialSecretStart(text, secret []byte) int {
	for from := max(0, len(text)-len(secret)+1); ; from++ {
		i := bytes.IndexByte(text[from:], secret[0])
		if i < 0 {
			return len(text)
		}
		from += i
		if bytes.HasPrefix(secret, text[from:]) {
			return from
		}
	}
}
