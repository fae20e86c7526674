package userland

import (
	"os"
	"path/filepath"
	"syscall"
)

// letRootInstall makes apt-get download as root. By default it switches to its own user, which needs
// capabilities, and images contain empty folders of that user.
func letRootInstall(root string) {
	if os.Getuid() != 0 || mayChangeOwner() {
		return
	}
	settings := filepath.Join(root, "etc/apt/apt.conf.d/99dekuper")
	if os.WriteFile(settings, []byte("APT::Sandbox::User \"root\";\n"), 0o644) != nil {
		return // There is no apt.
	}
	for _, folder := range []string{"var/lib/apt/lists/partial", "var/lib/apt/lists/auxfiles", "var/cache/apt/archives/partial"} {
		syscall.Rmdir(filepath.Join(root, folder)) // apt-get makes it again.
	}
}
