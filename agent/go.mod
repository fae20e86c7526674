module dekuper.io/agent

go 1.26.0

ignore node_modules

require github.com/creack/pty v1.1.24
