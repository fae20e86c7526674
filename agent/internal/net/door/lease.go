package door

import (
	"context"
	"crypto/hmac"
	"fmt"
	"maps"
	"net"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"time"

	"dekuper.io/agent/internal/net/mesh"
)

// retry is the pause after something did not answer.
const retry = time.Second

// lease has the workers of one lease of this provider, and a link to each other provider of its run.
type lease struct {
	dialer
	ctx      context.Context
	close    context.CancelFunc
	lock     sync.Mutex
	pods     map[int]Pod
	unfollow context.CancelFunc // Ends reading the pods' wishes.
	links    map[int]*link      // By site.
}

func newLease(ctx context.Context, dialer dialer) *lease {
	ctx, cancel := context.WithCancel(ctx)
	return &lease{
		dialer: dialer, ctx: ctx, close: cancel,
		unfollow: func() {}, links: map[int]*link{},
	}
}

// set replaces the workers and the other providers. Links that stay the same keep their connections.
func (l *lease) set(pods map[int]Pod, others []Far) {
	l.lock.Lock()
	defer l.lock.Unlock()
	for site, link := range l.links {
		if !slices.ContainsFunc(others, func(far Far) bool { return reflect.DeepEqual(far, link.far) }) {
			link.close()
			delete(l.links, site)
		}
	}
	for _, far := range others {
		if l.links[far.Site] == nil {
			l.links[far.Site] = newLink(l, far)
		}
	}
	l.unfollow() // Some wishes concern new links, so read all from the start.
	ctx, cancel := context.WithCancel(l.ctx)
	l.pods, l.unfollow = pods, cancel
	for rank, pod := range pods {
		go l.readWishes(ctx, rank, pod)
	}
}

// linkOf returns the link whose token a caller knows, or nil.
func (l *lease) linkOf(proof, nonce []byte) *link {
	l.lock.Lock()
	defer l.lock.Unlock()
	for _, link := range l.links {
		if hmac.Equal(prove(link.far.Own, nonce), proof) {
			return link
		}
	}
	return nil
}

// linkTo returns the link to the provider of a worker, or nil.
func (l *lease) linkTo(rank int) *link {
	l.lock.Lock()
	defer l.lock.Unlock()
	for _, link := range l.links {
		if slices.Contains(link.far.Ranks, rank) {
			return link
		}
	}
	return nil
}

// readWishes asks a pod's agent how many pipes it wants, again and again.
func (l *lease) readWishes(ctx context.Context, rank int, pod Pod) {
	for ; ctx.Err() == nil; sleep(ctx, retry) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+pod.Address+"/wishes", nil)
		if err != nil {
			return
		}
		request.Header.Set("Authorization", "Bearer "+pod.Token)
		answer, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			continue
		}
		if answer.StatusCode == http.StatusOK {
			wanted := map[pair]func(int){}
			for lines := newLines(answer.Body); ; {
				var wishes map[int]int
				if lines.read(&wishes) != nil {
					break
				}
				for other, count := range wishes {
					between := pair{rank, other}
					if wanted[between] == nil {
						link := l.linkTo(other)
						if link == nil {
							continue
						}
						wanted[between] = link.wisher(between)
					}
					wanted[between](count)
				}
			}
		}
		answer.Body.Close()
	}
}

// dialPod returns a pipe to a worker's agent.
func (l *lease) dialPod(ctx context.Context, between pair) (*net.TCPConn, error) {
	l.lock.Lock()
	rank, path := between.from, fmt.Sprintf("/pipe?to=%d", between.to)
	pod, found := l.pods[rank]
	if !found {
		rank, path = between.to, fmt.Sprintf("/pipe?from=%d", between.from)
		pod, found = l.pods[rank]
	}
	l.lock.Unlock()
	if !found {
		return nil, fmt.Errorf("neither worker %d nor worker %d is here", between.from, between.to)
	}
	conn, err := (&net.Dialer{Timeout: dialWithin, Control: mesh.Unpace}).DialContext(ctx, "tcp", pod.Address)
	if err != nil {
		return nil, fmt.Errorf("worker %d's agent does not answer: %w", rank, err)
	}
	if err := mesh.Upgrade(conn, path, pod.Token); err != nil {
		conn.Close()
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}

func (l *lease) state() []State {
	l.lock.Lock()
	defer l.lock.Unlock()
	states := []State{}
	for _, site := range slices.Sorted(maps.Keys(l.links)) {
		states = append(states, l.links[site].state())
	}
	return states
}

func sleep(ctx context.Context, pause time.Duration) {
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
}

// has says whether a worker runs here.
func (l *lease) has(rank int) bool {
	l.lock.Lock()
	defer l.lock.Unlock()
	_, found := l.pods[rank]
	return found
}
