// Package inventory lists the packages in the task's container, so that a run's record can name their versions and
// a later run can install the same ones. Python only says where it looks for packages. The rest is read from the
// package managers' own files, which takes a millisecond where `pip list` takes a second.
package inventory

import (
	"cmp"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// maxPackages must match packages/protocol/src/sealed/inventory.ts.
const maxPackages = 2000

// maxFileBytes is enough for the list of dpkg.
const maxFileBytes = 16 << 20

// Probe is a Python program whose output ParseProbe reads. It imports only what is loaded already, because a file of
// the user's could stand in for any other module.
const Probe = `import site, sys
print("", sys.version.split()[0], sys.base_prefix, *sys.path, site.ENABLE_USER_SITE and site.USER_SITE or "", sep="\0", end="")`

// Inventory is what a container has installed, and what it runs on.
type Inventory struct {
	Python   string    `json:"python,omitempty"`
	Packages []Package `json:"packages"`
	CPU      string    `json:"cpu,omitempty"`
	Driver   string    `json:"driver,omitempty"`
}

// Package is one installed package.
type Package struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	Manager string `json:"manager"`           // pip, conda or apt
	IsAdded bool   `json:"isAdded,omitempty"` // It did not come with the image.
	URL     string `json:"url,omitempty"`     // Set if it came from no index.
	Commit  string `json:"commit,omitempty"`  // Set if URL is a folder that the run has cloned.
	Digest  string `json:"digest,omitempty"`  // Set if the run has installed it from an index.
}

// Python describes an interpreter. The zero value stands for none.
type Python struct {
	Version, Prefix string
	Path            []string
}

// ParseProbe reads the output of Probe, after whatever Python has printed at its start.
func ParseProbe(output string) Python {
	fields := strings.Split(output, "\x00")
	if len(fields) < 4 {
		return Python{}
	}
	return Python{Version: fields[1], Prefix: fields[2], Path: fields[3:]}
}

// Take lists Python's packages, and those that conda and apt have installed after since. The image's digest stands
// for the other ones.
func Take(python Python, since time.Time) Inventory {
	packages := pythonPackages(python.Path, since)
	isListed := map[string]bool{}
	for _, one := range packages {
		isListed[one.Name] = true
	}
	for _, one := range condaPackages(python.Prefix, since) {
		if !isListed[one.Name] {
			packages = append(packages, one)
		}
	}
	packages = append(packages, aptPackages("/var/lib/dpkg", since)...)
	return Inventory{
		Python:   python.Version,
		Packages: append([]Package{}, packages[:min(len(packages), maxPackages)]...),
		CPU:      firstMatch(cpuModel, "/proc/cpuinfo"),
		Driver:   firstMatch(driverVersion, "/proc/driver/nvidia/version"),
	}
}

var (
	metadataFolder = regexp.MustCompile(`^([^-]+)-([^-]+)(?:-py.*)?\.(?:dist|egg)-info$`)
	separators     = regexp.MustCompile(`[-_.]+`)
	condaRecord    = regexp.MustCompile(`^(.+)-([^-]+)-[^-]+\.json$`)
	dpkgEntry      = regexp.MustCompile(`(?m)^Package: (.+)\n(?:.+\n)*?Architecture: (.+)\n(?:.+\n)*?Version: (.+)$`)
	cpuModel       = regexp.MustCompile(`(?m)^model name\s*: (.{1,128})`)
	driverVersion  = regexp.MustCompile(`NVRM version:.*?\s(\d+\.[\d.]+)\s`)
	urlLogin       = regexp.MustCompile(`^(https?://)[^/]*@`)
)

// pythonPackages lists the packages that `import` finds: of two with one name, the first on the path.
func pythonPackages(path []string, since time.Time) (packages []Package) {
	isSeen := map[string]bool{}
	for _, folder := range path {
		entries, _ := os.ReadDir(folder) // Python's path also has folders that do not exist.
		for _, entry := range entries {
			parts := metadataFolder.FindStringSubmatch(entry.Name())
			if parts == nil {
				continue
			}
			name := strings.ToLower(separators.ReplaceAllString(parts[1], "-"))
			if isSeen[name] {
				continue
			}
			isSeen[name] = true
			metadata := filepath.Join(folder, entry.Name())
			found := Package{Name: name, Version: parts[2], Manager: "pip", IsAdded: isNewer(metadata, since)}
			if strings.TrimSpace(read(filepath.Join(metadata, "INSTALLER"))) == "conda" {
				found.Manager = "conda"
			} else if strings.HasPrefix(folder, "/usr/lib/python3/") {
				found.Manager = "apt"
			} else {
				found.URL = originOf(read(filepath.Join(metadata, "direct_url.json")))
			}
			if found.IsAdded && found.Manager == "pip" {
				if found.URL == "" {
					found.Digest = digestOf(read(filepath.Join(metadata, "RECORD")))
				} else {
					found.Commit = clonedCommit(found.URL, since)
				}
			}
			packages = append(packages, found)
		}
	}
	slices.SortFunc(packages, func(one, other Package) int { return cmp.Compare(one.Name, other.Name) })
	return packages
}

// originOf turns a direct_url.json into the URL of a requirement, without a login or a query.
func originOf(text string) string {
	var origin struct {
		URL          string
		Subdirectory string
		Repository   *struct {
			VCS    string
			Commit string `json:"commit_id"`
		} `json:"vcs_info"`
	}
	if json.Unmarshal([]byte(text), &origin) != nil {
		return ""
	}
	url, _, _ := strings.Cut(urlLogin.ReplaceAllString(origin.URL, "$1"), "?")
	if repository := origin.Repository; repository != nil {
		url = repository.VCS + "+" + url + "@" + repository.Commit
	}
	if origin.Subdirectory != "" {
		url += "#subdirectory=" + origin.Subdirectory
	}
	return url
}

func condaPackages(prefix string, since time.Time) (packages []Package) {
	if prefix == "" {
		return nil
	}
	folder := filepath.Join(prefix, "conda-meta")
	entries, _ := os.ReadDir(folder)
	for _, entry := range entries {
		if parts := condaRecord.FindStringSubmatch(entry.Name()); parts != nil && isNewer(filepath.Join(folder, entry.Name()), since) {
			packages = append(packages, Package{Name: parts[1], Version: parts[2], Manager: "conda", IsAdded: true})
		}
	}
	return packages
}

func aptPackages(folder string, since time.Time) (packages []Package) {
	status := filepath.Join(folder, "status")
	if !isNewer(status, since) {
		return nil
	}
	for _, parts := range dpkgEntry.FindAllStringSubmatch(read(status), -1) {
		list := filepath.Join(folder, "info", parts[1])
		if isNewer(list+".list", since) || isNewer(list+":"+parts[2]+".list", since) {
			packages = append(packages, Package{Name: parts[1], Version: parts[3], Manager: "apt", IsAdded: true})
		}
	}
	return packages
}

// isNewer goes by the time of the inode's last change, because a cached environment is unpacked with its old dates.
func isNewer(path string, since time.Time) bool {
	var facts syscall.Stat_t
	return syscall.Stat(path, &facts) == nil && time.Unix(facts.Ctim.Unix()).After(since)
}

func firstMatch(pattern *regexp.Regexp, path string) string {
	if parts := pattern.FindStringSubmatch(read(path)); parts != nil {
		return parts[1]
	}
	return ""
}

// read returns no text for a file that is missing. The task could have put a pipe in its place, which must not block.
func read(path string) string {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer file.Close()
	_ = file.SetReadDeadline(time.Now().Add(time.Second)) // Only a pipe takes one.
	text, _ := io.ReadAll(io.LimitReader(file, maxFileBytes))
	return string(text)
}
