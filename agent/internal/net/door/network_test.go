package door

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"dekuper.io/agent/internal/net/mesh"
	"dekuper.io/agent/internal/net/wire"
)

// provider describes one of two sites that run in network namespaces of their own.
type provider struct {
	Number  int
	Door    string // Address of the other's door, "" if it cannot be dialled.
	Measure bool
}

const (
	providerVariable = "DOOR_TEST_PROVIDER"
	doorAddress      = "0.0.0.0:4004"
	wanPort          = 5000
)

// TestProvider is the program of a test's namespace. Worker n is at provider n. Each worker sends to the other what comes on stdin,
// and prints the answers.
func TestProvider(t *testing.T) {
	text := os.Getenv(providerVariable)
	if text == "" {
		t.Skip("other tests start it")
	}
	var us provider
	must(t, json.Unmarshal([]byte(text), &us))
	sites := [2]*site{}
	for number := range sites {
		sites[number] = &site{t: t, number: number, ranks: []int{number}, seed: bytes.Repeat([]byte{byte(number + 1)}, 32), at: us.Door, port: 4004}
	}
	here, there := sites[us.Number], sites[1-us.Number]
	here.serve(doorAddress)
	here.join(us.Door != "", there)
	go func() {
		for links := range here.states {
			if len(links) > 0 && links[0].Error != "" {
				fmt.Println("link:", links[0].Error)
			}
		}
	}()
	accept(t, netip.AddrPortFrom(mesh.Address(us.Number), wanPort), answerLines)
	fmt.Println("listens")
	if us.Measure {
		result, _ := json.Marshal(dialer{isPrivate: true}.measure(t.Context(), []string{us.Door + ":4004"}, 1))
		fmt.Println("measured:", string(result))
	}
	conn, err := here.connect(us.Number, 1-us.Number, wanPort)
	must(t, err)
	go io.Copy(os.Stdout, conn)
	io.Copy(conn, os.Stdin)
}

// answerLines answers each line.
func answerLines(conn net.Conn) {
	defer conn.Close()
	for reader := bufio.NewReader(conn); ; {
		line, err := reader.ReadString('\n')
		if err != nil {
			return
		}
		fmt.Fprintf(conn, "%s got %s", conn.LocalAddr().(*net.TCPAddr).IP, line)
	}
}

// remote is a provider in a namespace.
type remote struct {
	t     testing.TB
	in    io.Writer
	lines chan string
}

func startProvider(t testing.TB, space string, what provider) *remote {
	t.Helper()
	text, err := json.Marshal(what)
	must(t, err)
	program, err := os.Executable()
	must(t, err)
	command := exec.Command("ip", "netns", "exec", space, program, "-test.run=^TestProvider$")
	command.Env = append(os.Environ(), providerVariable+"="+string(text))
	in, err := command.StdinPipe()
	must(t, err)
	out, err := command.StdoutPipe()
	must(t, err)
	command.Stderr = os.Stderr
	must(t, command.Start())
	t.Cleanup(func() { command.Process.Kill(); command.Wait() })
	r := &remote{t, in, make(chan string, 1024)}
	go func() {
		defer close(r.lines)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			r.lines <- lines.Text()
		}
	}()
	return r
}

// expect waits for a line that contains a text, and returns it.
func (r *remote) expect(text string) string {
	r.t.Helper()
	seen := ""
	for line := range r.lines {
		if seen += line + "\n"; strings.Contains(line, text) {
			return line
		}
	}
	r.t.Fatalf("%q did not come, only %q", text, seen)
	return ""
}

func TestOneOpenPortIsEnoughBehindNAT(t *testing.T) {
	t.Parallel()
	outer, open := namespace(t), namespace(t)
	connect(t, &wire.Wire{BytesPerSecond: 12.5e6, Delay: 5 * time.Millisecond}, [2]string{outer, open})
	closed := startProvider(t, behindNAT(t, outer), provider{Number: 0, Door: "203.0.113.2"})
	reached := startProvider(t, open, provider{Number: 1})
	fmt.Fprintln(closed.in, "one")
	fmt.Fprintln(reached.in, "two")
	closed.expect("127.1.0.2 got one")
	reached.expect("127.1.0.1 got two")
}

func TestAConnectionSurvivesALineThatIsCut(t *testing.T) {
	t.Parallel()
	spaces := [2]string{namespace(t), namespace(t)}
	line := &wire.Wire{BytesPerSecond: 12.5e6, Delay: 25 * time.Millisecond}
	connect(t, line, spaces)
	first := startProvider(t, spaces[0], provider{Number: 0, Door: "203.0.113.2"})
	startProvider(t, spaces[1], provider{Number: 1, Door: "203.0.113.1"})
	fmt.Fprintln(first.in, "before")
	first.expect("got before")
	line.Cut.Store(true)
	fmt.Fprintln(first.in, "after")
	time.Sleep(3 * time.Second) // The same happens after 20 s: TCP tries again every 4 s at the latest.
	line.Cut.Store(false)
	begun := time.Now()
	first.expect("got after")
	t.Logf("the answer came %v after the line was back", time.Since(begun).Round(time.Millisecond))
}

func TestMeasureFindsTheLimitsOfALine(t *testing.T) {
	t.Parallel()
	_, got := longLine(t)
	// The line is a program, which a busy machine can starve.
	for try := 1; try < 3 && strings.HasSuffix(got.Error, "i/o timeout"); try++ {
		_, got = longLine(t)
	}
	if got.Error != "" || got.BytesPerSecond == 0 || got.BytesPerSecond > lineRate || got.Upload < got.BytesPerSecond || got.RoundTrip < 50 {
		t.Errorf("measured %+v", got)
	}
}

const lineRate = 12.5e6 // Bytes per second: 100 Mbit/s.

// longLine starts two providers with a round trip of 50 ms between them, and measures that.
func longLine(t testing.TB) (first *remote, result measured) {
	t.Helper()
	spaces := [2]string{namespace(t), namespace(t)}
	connect(t, &wire.Wire{BytesPerSecond: lineRate, Delay: 25 * time.Millisecond}, spaces)
	startProvider(t, spaces[1], provider{Number: 1, Door: "203.0.113.1"}).expect("listens")
	first = startProvider(t, spaces[0], provider{Number: 0, Door: "203.0.113.2", Measure: true})
	_, text, _ := strings.Cut(first.expect("measured:"), ":")
	must(t, json.Unmarshal([]byte(text), &result))
	return first, result
}
