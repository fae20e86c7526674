module dekuper.io/podnet

go 1.27.0

require (
	github.com/vishvananda/netlink v1.3.1
	github.com/vishvananda/netns v0.0.5
)

require golang.org/x/sys v0.51.0 // indirect
