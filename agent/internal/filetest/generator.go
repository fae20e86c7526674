package filetest

import (
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Folders are the saved folders, relative to a pod's root. The home folder is "root".
var Folders = []string{"checkpoint", "output", "input", "root", "tmp"}

var (
	longName = strings.Repeat("n", 255)
	// There are few plain names, so that operations often meet at the same path.
	plainNames = []string{"a", "b", "c", "last.pt", "step-1", "step-2", "log", "x.tmp"}
	oddNames   = []string{
		"A", " a b ", "-rf", ".hidden", "...", "a.", `back\slash`, `q"<&>*?:`, "%41", "caf\u00e9", "cafe\u0301",
		"\U0001f600", "line\nbreak", "\x1b[0m", "latin\xe9", "latin\xe8", "\ufffd", longName,
	}
	// The owner can always read, because an unreadable file fails a commit.
	fileModes   = []uint32{0o644, 0o600, 0o755, 0o666, 0o640, 0o444, 0o400, 0o4755, 0o2755}
	folderModes = []uint32{0o755, 0o700, 0o777, 0o750, 0o555, 0o1777, 0o2775}
	dates       = []time.Time{
		time.Unix(0, 0), time.Unix(-86400, 0), time.Unix(1e9, 0), time.Unix(1e9, 0), time.Unix(1e9, 1),
		time.Unix(1e9, 999_999_999), time.Unix(4e9, 0),
	}
)

// Abbreviate shortens the longest file name wherever it occurs in a message.
func Abbreviate(text string) string { return strings.ReplaceAll(text, longName, "n{255}") }

// Pick returns one of the choices.
func Pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// Generator chooses operations that suit the present state of a reference folder. No operation follows a
// symlink that another one has made, so none can reach a file outside of the script's folder.
//
// Each generator has its own weights for folders and operations, some of them zero. This is swarm testing:
// it reaches states that an even mix would undo too soon.
type Generator struct {
	random             *rand.Rand
	reference, podRoot string
	folders            []string
	actions            []func(*Generator) []Operation
	names              []string
	sizes              []int64

	// folder is where the next operations happen. In a pod each saved folder can be a mount, so renames and
	// hard links stay within it.
	folder string
	paths  []string
	types  map[string]fs.FileMode
}

// NewGenerator returns a generator whose absolute symlinks lead to podRoot.
func NewGenerator(random *rand.Rand, reference, podRoot string) *Generator {
	g := &Generator{random: random, reference: reference, podRoot: podRoot, names: slices.Clone(plainNames)}
	for range 5 {
		g.folders = append(g.folders, Pick(random, Folders...))
	}
	for range Pick(random, 0, 2, 6) {
		g.names = append(g.names, Pick(random, oddNames...))
	}
	g.sizes = []int64{0, 10, 10, 100, 100, 100, 4096, 4096, 64 << 10, 200_000, 1 << 20, 1 << 20}
	if random.IntN(4) == 0 {
		g.sizes = append(slices.Repeat(g.sizes, 2), 8<<20)
	}
	g.actions = append(g.actions, (*Generator).create, (*Generator).create, (*Generator).mkdir)
	for _, action := range []func(*Generator) []Operation{
		(*Generator).create, (*Generator).mkdir, (*Generator).change, (*Generator).rewrite, (*Generator).open,
		(*Generator).useDescriptor, (*Generator).mmap, (*Generator).useMapping, (*Generator).tmpfile,
		(*Generator).rename, (*Generator).remove, (*Generator).changeType, (*Generator).link,
		(*Generator).symlink, (*Generator).chmod, (*Generator).setDate, (*Generator).swapTwins,
	} {
		for range Pick(random, 0, 1, 1, 3) {
			g.actions = append(g.actions, action)
		}
	}
	return g
}

// UseFolders replaces the generator's own choice of the folders in which operations happen.
func (g *Generator) UseFolders(folders ...string) { g.folders = folders }

// Next returns a few operations that belong together. Skip the rest of them if one fails.
func (g *Generator) Next() ([]Operation, error) {
	g.folder, g.paths, g.types = Pick(g.random, g.folders...), nil, map[string]fs.FileMode{}
	err := walk(g.reference, g.folder, func(name string, entry fs.DirEntry) error {
		g.paths, g.types[name] = append(g.paths, name), entry.Type()
		return nil
	})
	return Pick(g.random, g.actions...)(g), err
}

func (g *Generator) ofType(kind fs.FileMode) []string {
	return slices.DeleteFunc(slices.Clone(g.paths), func(name string) bool { return g.types[name] != kind })
}

// anyPath returns a path in an existing folder, which may be taken.
func (g *Generator) anyPath() string {
	return Pick(g.random, append(g.ofType(fs.ModeDir), g.folder)...) + "/" + Pick(g.random, g.names...)
}

// filePath returns a path that is free or holds a regular file.
func (g *Generator) filePath() string {
	name := g.anyPath()
	for g.types[name] != 0 {
		name += "_"
	}
	return name
}

func (g *Generator) existing(paths []string) string {
	if len(paths) == 0 {
		return g.filePath()
	}
	return Pick(g.random, paths...)
}

// file prefers large files, which are few but are protected in other ways than small ones.
func (g *Generator) file() (name string) {
	for range 3 {
		name = g.existing(g.ofType(0))
		if info, err := os.Lstat(path.Join(g.reference, name)); err == nil && info.Size() >= 1<<20 {
			break
		}
	}
	return name
}

func (g *Generator) entry() string { return g.existing(g.paths) }
func (g *Generator) slot() int     { return 1 + g.random.IntN(slots) }
func (g *Generator) date() int64   { return Pick(g.random, dates...).UnixNano() }

func (g *Generator) size() int64 {
	return max(0, Pick(g.random, g.sizes...)+Pick[int64](g.random, -1, 0, 0, 1, 4096))
}

func (g *Generator) fill() uint64 {
	if g.random.IntN(10) == 0 {
		return 0
	}
	return 1 + g.random.Uint64N(9999)
}

// opening returns an operation that opens a file for writing.
func (g *Generator) opening(kind, name string, flags int) Operation {
	return Operation{
		Kind: kind, Path: name, Via: Pick(g.random, "", "", "", "openat2", "dirfd", "symlink", "proc"),
		Flags: flags | Pick(g.random, unix.O_WRONLY, unix.O_RDWR) | Pick(g.random, 0, 0, unix.O_NONBLOCK),
	}
}

func (g *Generator) writing(name string) Operation {
	o := g.opening("write", name, unix.O_CREAT|unix.O_TRUNC)
	o.Length, o.Fill = g.size(), g.fill()
	return o
}

// editing completes an operation that names a file or a descriptor with a change of its content.
func (g *Generator) editing(o Operation) Operation {
	o.Kind = Pick(g.random, "write", "write", "write", "write", "ftruncate", "fallocate", "fallocate",
		"copy_file_range", Pick(g.random, "sendfile", "clone", "lock"))
	o.Offset, o.Length = Pick(g.random, 0, g.size()), g.size()
	switch o.Kind {
	case "write":
		o.Length, o.Fill = Pick(g.random, 1, 100, o.Length), g.fill()
	case "fallocate":
		o.Mode = Pick[uint32](g.random, 0, unix.FALLOC_FL_KEEP_SIZE, unix.FALLOC_FL_ZERO_RANGE,
			unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE,
			unix.FALLOC_FL_COLLAPSE_RANGE, unix.FALLOC_FL_INSERT_RANGE)
		if o.Mode == unix.FALLOC_FL_COLLAPSE_RANGE || o.Mode == unix.FALLOC_FL_INSERT_RANGE {
			o.Offset, o.Length = o.Offset&^4095, 4096
		}
	case "copy_file_range", "sendfile", "clone":
		o.To = g.file()
	}
	return o
}

func (g *Generator) create() []Operation { return []Operation{g.writing(g.filePath())} }

func (g *Generator) mkdir() []Operation {
	name := g.filePath()
	if slices.Contains(g.names, longName) && len(name) < 100 && g.random.IntN(4) == 0 {
		name += strings.Repeat("/"+longName, 4)
	}
	return []Operation{{Kind: "mkdir", Path: name, Mode: Pick[uint32](g.random, 0o755, 0o755, 0o700)}}
}

func (g *Generator) change() []Operation {
	return []Operation{g.editing(g.opening("", g.file(), Pick(g.random, 0, 0, unix.O_APPEND)))}
}

func (g *Generator) rewrite() []Operation {
	name := g.file()
	hidden := g.opening("rewrite-keeping-date", name, 0)
	hidden.Offset, hidden.Length, hidden.Fill = g.size(), 1+g.size(), g.fill()
	truncate := Operation{Kind: "truncate", Path: name, Length: g.size()}
	return []Operation{Pick(g.random, hidden, truncate, g.writing(name))}
}

func (g *Generator) open() []Operation {
	o := g.opening("open", g.file(), unix.O_CREAT|Pick(g.random, 0, 0, unix.O_APPEND, unix.O_TRUNC))
	o.Slot = g.slot()
	return []Operation{o, g.editing(Operation{Slot: o.Slot})}
}

func (g *Generator) useDescriptor() []Operation {
	slot := g.slot()
	return []Operation{g.editing(Operation{Slot: slot}), {Kind: "close", Slot: slot}}[:Pick(g.random, 1, 1, 1, 2)]
}

func (g *Generator) storing(slot int) Operation {
	return Operation{
		Kind: "store", Slot: slot, Offset: Pick(g.random, 0, 0, g.size()), Length: 64, Fill: g.fill(),
		Flags: Pick(g.random, 0, 0, 0, unix.MS_ASYNC, unix.MS_SYNC),
	}
}

func (g *Generator) mmap() []Operation {
	slot := g.slot()
	return []Operation{{Kind: "mmap", Path: g.file(), Flags: unix.O_RDWR, Slot: slot}, g.storing(slot)}
}

func (g *Generator) useMapping() []Operation {
	slot := g.slot()
	return []Operation{g.storing(slot), {Kind: "munmap", Slot: slot}}[:Pick(g.random, 1, 1, 2)]
}

func (g *Generator) tmpfile() []Operation {
	slot := g.slot()
	return []Operation{
		{Kind: "open", Path: g.folder, Flags: unix.O_TMPFILE | unix.O_RDWR, Slot: slot},
		{Kind: "write", Slot: slot, Length: g.size(), Fill: g.fill()},
		{Kind: "link-descriptor", Slot: slot, To: g.anyPath()},
	}
}

func (g *Generator) rename() []Operation {
	return []Operation{Pick(g.random,
		Operation{Kind: "rename", Path: g.entry(), To: g.anyPath()},
		Operation{Kind: "rename", Path: g.existing(g.ofType(fs.ModeDir)), To: g.anyPath()},
		Operation{Kind: "rename", Path: g.file(), To: g.file()},
		Operation{Kind: "rename", Path: g.entry(), To: g.entry(), Flags: unix.RENAME_EXCHANGE},
	)}
}

// swapTwins exchanges two folders whose files differ in nothing but their bytes, or else creates them.
func (g *Generator) swapTwins() (operations []Operation) {
	first, second := g.folder+"/twin-1", g.folder+"/twin-2"
	if slices.Contains(g.paths, first) || slices.Contains(g.paths, second) {
		return []Operation{{Kind: "rename", Path: first, To: second, Flags: unix.RENAME_EXCHANGE}}
	}
	size, date := g.size(), g.date()
	for _, folder := range []string{first, second} {
		write := g.writing(folder + "/a")
		write.Length = size
		operations = append(operations, Operation{Kind: "mkdir", Path: folder, Mode: 0o755}, write,
			Operation{Kind: "utimensat", Path: write.Path, Time: date})
	}
	return operations
}

func (g *Generator) remove() []Operation { return []Operation{{Kind: "remove", Path: g.entry()}} }

func (g *Generator) changeType() []Operation {
	name := g.entry()
	return append([]Operation{{Kind: "remove", Path: name}}, Pick(g.random,
		[]Operation{g.writing(name)},
		[]Operation{{Kind: "mkdir", Path: name, Mode: 0o755}, g.writing(name + "/a")},
		[]Operation{{Kind: "symlink", Path: name, To: g.target(name)}},
		[]Operation{{Kind: "mkfifo", Path: name}},
	)...)
}

func (g *Generator) link() []Operation {
	return []Operation{{Kind: "link", Path: g.file(), To: g.anyPath()}}
}

func (g *Generator) symlink() []Operation {
	name := g.anyPath()
	return []Operation{{Kind: "symlink", Path: name, To: g.target(name)}}
}

func (g *Generator) target(link string) string {
	to := Pick(g.random, g.entry(), g.entry(), Pick(g.random, Folders...)+"/"+Pick(g.random, g.names...))
	relative, _ := filepath.Rel(path.Dir(link), to) // It cannot fail for two paths below the same folder.
	odd := Pick(g.random, ".", "..", path.Base(link), "a/../b", "./a//b/", "/nonexistent/file", g.podRoot+"/input")
	return Pick(g.random, relative, g.podRoot+"/"+to, odd)
}

func (g *Generator) chmod() []Operation {
	return []Operation{Pick(g.random,
		Operation{Kind: "chmod", Path: g.file(), Mode: Pick(g.random, fileModes...)},
		Operation{Kind: "chmod", Path: g.existing(g.ofType(fs.ModeDir)), Mode: Pick(g.random, folderModes...)},
	)}
}

func (g *Generator) setDate() []Operation {
	return []Operation{{Kind: "utimensat", Path: g.entry(), Time: g.date()}}
}
