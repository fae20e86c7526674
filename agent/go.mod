module dekuper.io/agent

go 1.27.0

ignore node_modules

require (
	github.com/creack/pty v1.1.25
	github.com/gliderlabs/ssh v0.3.8
	github.com/pkg/sftp v1.13.13
	golang.org/x/crypto v0.62.0
	golang.org/x/sys v0.51.0
	mvdan.cc/sh/v3 v3.15.0
)

require (
	github.com/anmitsu/go-shlex v0.0.0-20200514113438-38f4b401e2be // indirect
	github.com/kr/fs v0.1.0 // indirect
)
