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
	// masked stands in the log for a secret.
	secretPlaceholder = "***"
	// A part of a secret that has fewer bytes is not masked by itself, because ordinary output contains it too.
	minSecretFragmentBytes = 8
)

var apostrophesPattern = regexp.MustCompile(`'+`)

// Mask passes output on with secrets replaced. It holds back only an end of the output that is the beginning of a secret.
type Mask struct {
	out      io.Writer
	lock    sync.Mutex // Guards the fields below.
	secrets [][]byte
	pending    []byte
	maskedPrefixBytes int // Bytes at the beginning of held that belong to a secret whose mask is written.
}

// NewMask makes a Mask that knows no secret yet.
func NewMask(to io.Writer) *Mask { return &Mask{out: to} }

// Add masks a value from now on: as a whole, each of its lines, and as shells, Python, JSON and URLs quote it.
func (m *Mask) Add(value string) {
	value = strings.TrimSpace(value)
	var quoted bytes.Buffer
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	encoder.Encode(value)
	forms := []string{
		value, strings.ReplaceAll(value, "'", `'\''`), string(quoted.Bytes()[1 : quoted.Len()-2]),
		url.QueryEscape(value), strings.ReplaceAll(url.QueryEscape(value), "+", "%20"),
		apostrophesPattern.ReplaceAllString(strings.Trim(value, "'"), `'"$0"'`),                               // The trace of busybox.
		strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace(value), strings.ReplaceAll(value, `\`, `\\`), // Python's repr.
	}
	for line := range strings.Lines(value) {
		if line = strings.TrimSpace(line); len(line) >= minSecretFragmentBytes {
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

// Flush writes what is held back, after the command has ended. It masks that if it is much of a secret.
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

// release writes the first bytes that are held. Secrets that overlap get one mask.
func (m *Mask) writeMasked(length int) error {
	var found [][2]int
	for _, secret := range m.secrets {
		for from := 0; ; from++ {
			i := bytes.Index(m.pending[from:], secret)
			if from += i; i < 0 || from >= length {
				break
			}
			found = append(found, [2]int{from, from + len(secret)})
		}
	}
	slices.SortFunc(found, func(a, b [2]int) int { return a[0] - b[0] })
	var out []byte
	done := m.maskedPrefixBytes
	for _, secret := range found {
		if secret[0] >= done {
			out = append(append(out, m.pending[done:secret[0]]...), secretPlaceholder...)
		}
		done = max(done, secret[1])
	}
	out = append(out, m.pending[min(done, length):length]...)
	m.pending, m.maskedPrefixBytes = append(m.pending[:0], m.pending[length:]...), max(0, done-length)
	if len(out) == 0 {
		return nil
	}
	_, err := m.out.Write(out)
	return err
}

// unfinished returns where the longest end of text starts that is the beginning of the secret, or the length of text.
func partialSecretStart(text, secret []byte) int {
	for from := max(0, len(text)-len(secret)+1); ; from++ {
		i := bytes.IndexByte(text[from:], secret[0])
		if i < 0 {
			return len(text)
		}
		if from += i; bytes.HasPrefix(secret, text[from:]) {
			return from
		}
	}
}
