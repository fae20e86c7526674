package main

import (
	"io"
	"strings"
	"testing"
)

func TestOutputWithoutNewlineShowsAtOnce(t *testing.T) {
	p := startPod(t)
	answer := p.request("GET", "/log?follow=true", nil)
	p.start(1, `printf 'loss: '; printf 1.25 >&2; sleep 60`, nil)
	text := make([]byte, len("loss: 1.25"))
	_, err := io.ReadFull(answer.Body, text)
	must(t, err)
	equal(t, "log", string(text), "loss: 1.25")
}

func TestLogKeepsHeadAndTail(t *testing.T) {
	const mib = 1 << 20
	p := startPod(t)
	p.start(1, `echo begin; head -c 71303168 /dev/zero; echo Traceback`, nil)
	p.end()

	read := func(path string) (offset, text string) {
		answer := p.request("GET", path, nil)
		all, err := io.ReadAll(answer.Body)
		must(t, err)
		return answer.Header.Get("Offset"), string(all)
	}
	offset, head := read("/log?follow=true")
	equal(t, "offset", offset, "0")
	equal(t, "bytes of the head", len(head), 8*mib)
	equal(t, "first words", strings.HasPrefix(head, "begin\n"), true)
	offset, tail := read("/log?follow=true&offset=8388608")
	equal(t, "offset after the gap", offset, "12582928") // 68 MiB and 16 bytes, less 56 MiB.
	equal(t, "bytes of the tail", len(tail), 56*mib)
	equal(t, "last words", strings.HasSuffix(tail, "Traceback\n"), true)
	_, last := read("/log?offset=71303174")
	equal(t, "from an offset on", last, "Traceback\n")
}

func TestSecretsAreMaskedInTheLog(t *testing.T) {
	p := startPod(t)
	p.start(1, `set -x; : "$TOKEN" "$PLAIN"; set +x; printf 0123; sleep 0.1; printf '456789 01' >&2`,
		fields{"env": fields{"TOKEN": "0123456789", "PLAIN": "readable"}, "secrets": []string{"TOKEN", "UNSET"}})
	equal(t, "log", p.log(), "+ : *** readable\n+ set +x\n*** 01")
}
