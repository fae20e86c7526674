package download

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dekuper.io/agent/internal/sealed"
)

// fixture is a Job with a Host in memory. Every request goes to its own server, whatever the URL's host.
type fixture struct {
	Job
	server *httptest.Server
	links  []Link
	onPut  func() error

	lock     sync.Mutex
	batches  [][]File
	chunks   map[string][]byte
	contents map[int]string
	ranges   []string
}

// handler answers the count-th request.
type handler func(w http.ResponseWriter, r *http.Request, count int)

func newFixture(t *testing.T, handle handler) *fixture {
	f := &fixture{chunks: map[string][]byte{}, contents: map[int]string{}, onPut: func() error { return nil }}
	f.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.lock.Lock()
		f.ranges = append(f.ranges, strings.TrimPrefix(r.Header.Get("Range"), "bytes="))
		count := len(f.ranges)
		f.lock.Unlock()
		handle(w, r, count)
	}))
	t.Cleanup(f.server.Close)
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", f.server.Listener.Addr().String())
	}
	f.Host, f.Client.Transport = f, &http.Transport{DialContext: dial, DialTLSContext: dial}
	f.Key, _ = sealed.NewKey(make([]byte, 32), make([]byte, 32))
	return f
}

func (f *fixture) NextBatch(context.Context) (files []File, err error) {
	if len(f.batches) > 0 {
		files, f.batches = f.batches[0], f.batches[1:]
	}
	return files, nil
}

func (f *fixture) Link(context.Context, File) (Link, error) {
	link := f.links[0]
	f.links = f.links[min(1, len(f.links)-1):]
	return link, nil
}

func (f *fixture) Put(_ context.Context, name string, chunk []byte, _ int64) error {
	plain, err := f.Key.Open(bytes.Clone(chunk))
	f.lock.Lock()
	f.chunks[name] = plain
	f.lock.Unlock()
	return errors.Join(err, f.onPut())
}

func (f *fixture) Stored(_ context.Context, files []StoredFile) error {
	f.lock.Lock()
	defer f.lock.Unlock()
	for _, file := range files {
		f.contents[file.Index] = ""
		for _, piece := range file.Pieces {
			f.contents[file.Index] += string(f.chunks[piece.Chunk][piece.Offset:][:piece.Length])
		}
	}
	return nil
}

func (f *fixture) expectContent(t *testing.T, file File, want string, ranges ...string) {
	t.Helper()
	f.batches = [][]File{{file}}
	if err := f.Run(t.Context()); err != nil || f.contents[0] != want {
		t.Errorf("got %.20q and %v", f.contents[0], err)
	}
	if ranges != nil && !slices.Equal(f.ranges, ranges) {
		t.Errorf("got the ranges %q", f.ranges)
	}
}

func (f *fixture) expectRefusal(t *testing.T, message string, batch ...File) {
	t.Helper()
	f.batches = [][]File{batch}
	err := f.Run(t.Context())
	why, _ := errors.AsType[PermanentError](err)
	if !strings.Contains(string(why), message) || strings.Contains(string(why), "secret") || len(f.contents) > 0 {
		t.Errorf("got %v and %d files, expected %q", err, len(f.contents), message)
	}
}

func fileWith(content string) File {
	file := File{URL: "https://site.test/a?secret", Size: int64(len(content))}
	file.Hash.Kind, file.Hash.Hex = "sha256", fmt.Sprintf("%x", sha256.Sum256([]byte(content)))
	return file
}

func serve(w http.ResponseWriter, r *http.Request, content string) {
	r.Header.Del("If-Match")
	http.ServeContent(w, r, "", time.Time{}, strings.NewReader(content))
}

func TestChunksOfOneFileAreStoredConcurrentlyAndListedInOrder(t *testing.T) {
	content := make([]byte, 2*sealed.MaxPart+1)
	rand.Read(content)
	f := newFixture(t, func(w http.ResponseWriter, _ *http.Request, _ int) { w.Write(content) })
	var arrived sync.WaitGroup
	arrived.Add(3)
	f.onPut = func() error { arrived.Done(); arrived.Wait(); return nil }
	f.expectContent(t, fileWith(string(content)), string(content))
}

func TestSmallFilesAreRequestedConcurrentlyAndShareAChunk(t *testing.T) {
	var arrived sync.WaitGroup
	arrived.Add(2)
	f := newFixture(t, func(w http.ResponseWriter, r *http.Request, _ int) {
		arrived.Done()
		arrived.Wait()
		serve(w, r, r.URL.RawQuery)
	})
	f.batches = [][]File{nil}
	for at, text := range []string{"one", "", "three"} {
		file := File{Index: at, URL: "http://site.test/?" + text, Size: int64(len(text))}
		file.Hash.Kind, file.Hash.Head = "sha1", fmt.Sprintf("blob %d\x00", len(text))
		file.Hash.Hex = fmt.Sprintf("%x", sha1.Sum([]byte(file.Hash.Head+text)))
		f.batches[0] = append(f.batches[0], file)
	}
	if err := f.Run(t.Context()); err != nil || fmt.Sprint(len(f.chunks), f.contents) != "1 map[0:one 1: 2:three]" {
		t.Errorf("got %v, %v", f.contents, err)
	}
}

func TestABrokenDownloadResumesEvenIfTheServerIgnoresRanges(t *testing.T) {
	for _, size := range []int64{6, UnknownSize} {
		f := newFixture(t, func(w http.ResponseWriter, r *http.Request, count int) {
			if count == 3 {
				serve(w, r, "abcdef")
				return
			}
			w.Header().Set("Content-Length", "6")
			io.WriteString(w, "abcdef"[:2*count])
		})
		file := fileWith("abcdef")
		file.Size = size
		f.expectContent(t, file, "abcdef", "", "2-", "4-")
	}
}

func TestAVeryLargeFileComesInRangesAndWaitsForARateLimit(t *testing.T) {
	var f *fixture
	f = newFixture(t, func(w http.ResponseWriter, r *http.Request, count int) {
		if _, problem := f.Progress(); (count == 3) != strings.HasPrefix(problem, "waiting 1 s: its rate limit") {
			t.Errorf("request %d followed %q", count, problem)
		}
		if count == 2 {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		serve(w, r, "0123456789")
	})
	f.rangeBytes = 4
	f.expectContent(t, fileWith("0123456789"), "0123456789", "0-3", "4-7", "4-7", "8-9")
}

func TestAFileWithAnotherHashOrSizeIsRefused(t *testing.T) {
	f := newFixture(t, func(w http.ResponseWriter, r *http.Request, _ int) {
		w.Header().Set("X-Amz-Server-Side-Encryption", r.URL.RawQuery)
		serve(w, r, "other")
	})
	for content, message := range map[string]string{"right": "a has the hash d9298a10", "oth": "more than 3 bytes"} {
		f.expectRefusal(t, message, fileWith(content))
		f.expectRefusal(t, message, fileWith("other"), fileWith(content))
	}
	object := fileWith("right")
	object.Hash.Kind = "md5"
	f.expectRefusal(t, "has the hash", object)
	object.URL = "https://site.test/a?aws:kms"
	f.expectContent(t, object, "other")
}

func TestLinksAreRenewedAndNeverNamedInErrors(t *testing.T) {
	with := func(isLinked bool, links ...Link) *fixture {
		f := newFixture(t, func(w http.ResponseWriter, r *http.Request, _ int) {
			if r.URL.RawQuery == "secret" {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			serve(w, r, r.URL.RawQuery)
		})
		f.IsLinked, f.links, f.rangeBytes = isLinked, links, 3
		return f
	}
	to := func(content string) Link { return Link{URL: "https://cdn.test/signed?" + content} }
	file, expired := fileWith("abcdef"), to("secret")
	with(true, to("abc---"), expired, to("---def")).expectContent(t, file, "abcdef")
	with(true, to("abc---"), Link{Content: []byte("---def")}).expectContent(t, file, "abcdef")
	with(true, to("abcxyz")).expectRefusal(t, "site.test/a has the hash", file)
	with(true, Link{Content: []byte("abcxyz")}).expectRefusal(t, "site.test/a has the hash", file)
	with(true, expired).expectRefusal(t, "new links are refused too (https://site.test/a)", file)
	with(false).expectRefusal(t, "it answered 403", file)
	file.ETag = "1"
	with(false, to("abcdef"), expired).expectContent(t, file, "abcdef", "0-2", "0-2", "3-5")
	with(false, expired).expectRefusal(t, "the bucket refuses new links too", file)
}

func TestStatusesAreClassified(t *testing.T) {
	for _, c := range []struct {
		status                      int
		rateLimit, retryAfter, code string
		want                        error
	}{
		{429, `"api";burst=5;r=0;t=42`, "7", "", RateLimitError(42)},
		{429, "", "7", "", RateLimitError(7)},
		{429, `"api";t=86400`, "", "", RateLimitError(600)},
		{429, "", "", "", errors.New("it answered 429")},
		{503, "", "", "", errors.New("it answered 503")},
		{404, "", "", "", PermanentError("it answered 404")},
		{412, "", "", "", PermanentError("it has changed since the task was read")},
		{403, "", "", "InvalidObjectState", PermanentError("it is archived: restore it first")},
		{400, "", "", "ExpiredToken", errLinkExpired},
	} {
		header := http.Header{"Ratelimit": {c.rateLimit}, "Retry-After": {c.retryAfter}}
		response := &http.Response{StatusCode: c.status, Header: header}
		got := statusError(response, []byte("<Code>"+c.code+"</Code>"), request{etag: "1"})
		if fmt.Sprintf("%T %#[1]v", got) != fmt.Sprintf("%T %#[1]v", c.want) {
			t.Errorf("%v: got %#v", c, got)
		}
	}
}

func TestOnlyTheHubGetsTheToken(t *testing.T) {
	hops := []string{
		"/same", "https://cdn.huggingface.co/", "http://huggingface.co/", "https://huggingface.co:444/", "file:///a",
	}
	f := newFixture(t, func(w http.ResponseWriter, r *http.Request, count int) {
		if (r.Header.Get("Authorization") == "Bearer secret") != (count <= 2) {
			t.Errorf("request %d has the headers %v", count, r.Header)
		}
		http.Redirect(w, r, hops[count-1], http.StatusFound)
	})
	f.Client.Token = "secret"
	f.expectRefusal(t, "it leads to a file: address", File{URL: "https://huggingface.co/a", Size: 1})
}

func TestEndlessAndInvalidRedirectsAreRefused(t *testing.T) {
	for location, message := range map[string]string{"/a": "more than 5 times", "http://[?secret": "invalid address"} {
		newFixture(t, func(w http.ResponseWriter, _ *http.Request, _ int) {
			w.Header().Set("Location", location)
			w.WriteHeader(http.StatusFound)
		}).expectRefusal(t, message, fileWith("a"))
	}
}

func TestASilentServerIsGivenUpBeforeAndAfterItsHeaders(t *testing.T) {
	f := newFixture(t, func(w http.ResponseWriter, r *http.Request, count int) {
		if count == 2 {
			http.NewResponseController(w).Flush()
		}
		<-r.Context().Done()
	})
	f.Client.idleTimeout = 100 * time.Millisecond
	for range 2 {
		if _, err := f.Client.GetPage(t.Context(), "http://site.test/"); !strings.Contains(fmt.Sprint(err), "silent") {
			t.Errorf("got %v", err)
		}
	}
}

func TestAFullDiskEndsTheOtherFilesToo(t *testing.T) {
	f := newFixture(t, func(w http.ResponseWriter, r *http.Request, count int) {
		if count == 1 {
			<-r.Context().Done()
		}
		serve(w, r, "a")
	})
	full := errors.New("full")
	f.onPut, f.batches = func() error { return full }, [][]File{{fileWith("a")}, {fileWith("a")}}
	if err := f.Run(t.Context()); !errors.Is(err, full) || len(f.contents) > 0 {
		t.Errorf("got %v", err)
	}
}
