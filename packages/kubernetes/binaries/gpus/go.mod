module dekuper/kubernetes/gpus

go 1.27.0

require (
	github.com/opencontainers/runtime-spec v1.3.0
	golang.org/x/sys v0.51.0
	tags.cncf.io/container-device-interface v1.1.2
)

require (
	github.com/fsnotify/fsnotify v1.10.1 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	tags.cncf.io/container-device-interface/specs-go v1.1.1 // indirect
)
