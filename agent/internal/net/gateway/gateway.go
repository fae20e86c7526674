// Package gateway connects a lease's workers to the Internet. It runs in its own pod, the only one that may
// connect to addresses outside the cluster. Workers ask it for connections. It resolves the name, checks the
// addresses, and dials exactly the address that it has checked.
package gateway

import (
	"bufio"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	port     = "29397" // Port on which the gateway accepts connections from the agents of its lease.
	mailPort = 25      // Blocked for all tasks, because it can be used to send spam.

	// Time limits for reading a request, for one look-up, and for dialling one address.
	patience = 10 * time.Second
	// Maximum number of connections. Others wait until one ends.
	places = 4096
	// Maximum number of addresses to try for one name.
	tries = 4
)

// Refusal says why a task may not connect to a host. Other errors are failures of the connection.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// The first byte of the gateway's answer. After `opened`, the connection is the caller's; after the others, a sentence follows.
const (
	opened  = '+'
	refused = '-'
	failed  = '!'
)

// Server connects the workers of one lease.
type Server struct {
	Token string       // The token that callers must present.
	Names []string     // Hosts that the task may connect to: names, `*.example.org` for all subdomains, and `*` for all.
	Own   []netip.Addr // Public addresses of the provider's machines, which tasks must not reach from inside.

	// Subnets has the public ranges of the provider's network, in which tasks reach only the private hosts.
	Subnets []netip.Prefix
	// Addresses of the provider's private hosts, by HOST:PORT. The gateway's network policy allows exactly these.
	Private map[string][]netip.Addr
	// The way to all other hosts, if it has addresses.
	Upstream Upstream

	Resolve func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
}

// Run serves until the pod ends. It reads the token for callers, the provider's own addresses, private hosts and proxy from the environment.
func Run(names []string) error {
	listener, err := net.Listen("tcp", net.JoinHostPort(os.Getenv("GATEWAY_HOST"), port))
	if err != nil {
		return err
	}
	s := &Server{
		Token: os.Getenv("GATEWAY_TOKEN"), Names: names,
		Resolve: (&net.Resolver{PreferGo: true}).LookupNetIP, Dial: (&net.Dialer{}).DialContext,
	}
	if s.Token == "" {
		return errors.New("GATEWAY_TOKEN is not set")
	}
	for _, text := range strings.Fields(os.Getenv("GATEWAY_CLOSED")) {
		address, err := netip.ParseAddr(text)
		if err != nil {
			return fmt.Errorf("GATEWAY_CLOSED: %w", err)
		}
		s.Own = append(s.Own, address)
	}
	for text := range strings.FieldsSeq(os.Getenv("GATEWAY_SUBNETS")) {
		subnet, err := netip.ParsePrefix(text)
		if err != nil {
			return fmt.Errorf("GATEWAY_SUBNETS: %w", err)
		}
		s.Subnets = append(s.Subnets, subnet)
	}
	if s.Private, err = parsePrivate(os.Getenv("GATEWAY_PRIVATE")); err != nil {
		return fmt.Errorf("GATEWAY_PRIVATE: %w", err)
	}
	redirectToLoopback(s.Private, os.Getenv("GATEWAY_LOOPBACK"))
	if s.Upstream, err = parseUpstream(os.Getenv("GATEWAY_PROXY"), os.Getenv("GATEWAY_PROXY_LOGIN")); err != nil {
		return fmt.Errorf("GATEWAY_PROXY: %w", err)
	}
	return s.Serve(listener)
}

// Serve returns when the listener is closed.
func (s *Server) Serve(listener net.Listener) error {
	free := make(chan struct{}, places)
	for {
		free <- struct{}{}
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer func() { <-free }()
			defer conn.Close()
			s.answer(conn.(*net.TCPConn))
		}()
	}
}

// answer reads one line, `TOKEN HOST:PORT`. The caller sends nothing more before it has the answer.
func (s *Server) answer(near *net.TCPConn) {
	near.SetDeadline(time.Now().Add(patience))
	line, err := bufio.NewReaderSize(near, 1024).ReadSlice('\n')
	if err != nil {
		return
	}
	token, target, _ := strings.Cut(strings.TrimSpace(string(line)), " ")
	if subtle.ConstantTimeCompare([]byte(token), []byte(s.Token)) != 1 {
		return
	}
	near.SetDeadline(time.Time{})
	far, err := s.open(target, s.Names)
	if err != nil {
		fmt.Fprint(near, encodeError(err))
		return
	}
	defer far.Close()
	if _, err := near.Write([]byte{opened}); err == nil {
		Join(near, far.(*net.TCPConn), func(int64) {}, func(int64) {})
	}
}

// open connects to a name that the task may reach: at a public address, or at one that the provider has named for that port.
func (s *Server) open(target string, names []string) (net.Conn, error) {
	host, service, err := net.SplitHostPort(target)
	if err != nil {
		return nil, Refusal("expected a name and a port, such as example.org:443")
	}
	number, err := strconv.ParseUint(service, 10, 16)
	if err != nil || number == 0 {
		return nil, Refusal(fmt.Sprintf("%q is not a port", service))
	}
	if number == mailPort {
		return nil, Refusal("port 25 is closed for all tasks")
	}
	if !covers(names, host) {
		return nil, ReasonedRefusal{Refusal(fmt.Sprintf("%s is not in the task's network", host)), Unlisted}
	}
	addresses, dial := s.Private[fmt.Sprintf("%s:%d", plain(host), number)], s.Dial
	if len(addresses) == 0 {
		dial = s.dialPublic
		if addresses, err = s.lookUp(host); err != nil {
			return nil, err
		}
	}
	for _, address := range addresses[:min(tries, len(addresses))] {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		var conn net.Conn
		conn, err = dial(ctx, "tcp", netip.AddrPortFrom(address, uint16(number)).String())
		cancel()
		if err == nil {
			return conn, nil
		}
	}
	return nil, fmt.Errorf("%s does not answer: %w", target, err)
}

// lookUp returns the addresses of a host that tasks may reach.
func (s *Server) lookUp(host string) ([]netip.Addr, error) {
	found := []netip.Addr{}
	address, err := netip.ParseAddr(host)
	isName := err != nil
	if !isName {
		found = append(found, address)
	} else {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		// The final dot prevents the use of the machine's search domains.
		found, err = s.Resolve(ctx, "ip", strings.TrimSuffix(host, ".")+".")
		if missing := (*net.DNSError)(nil); errors.As(err, &missing) && missing.IsNotFound {
			return nil, Refusal(fmt.Sprintf("%s has no address here. Check the name. %s", host, advice))
		} else if err != nil {
			return nil, fmt.Errorf("%s cannot be found: %w", host, err)
		}
	}
	public := []netip.Addr{}
	for _, address := range found {
		if IsPublic(address) && !s.isOwn(address) && !s.isInSubnet(address) {
			public = append(public, address)
		}
	}
	if len(public) == 0 && len(found) > 0 {
		why := fmt.Sprintf("%s leads to %s, which tasks may not reach", host, found[0])
		if isName && found[0].IsGlobalUnicast() && !s.isOwn(found[0]) {
			return nil, ReasonedRefusal{Refusal(why + ". " + advice), PrivateHost}
		}
		return nil, Refusal(why)
	}
	return public, nil
}

// covers tells whether the names include a host.
func covers(names []string, host string) bool {
	host = plain(host)
	return slices.ContainsFunc(names, func(name string) bool {
		below, isPattern := strings.CutPrefix(name, "*")
		return host == name || isPattern && strings.HasSuffix(host, below)
	})
}

func plain(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }

// isOwn counts the proxy too. A task that reached it could ask it for any host.
func (s *Server) isOwn(address netip.Addr) bool {
	is := func(own netip.Addr) bool { return UnwrapIPv4(own) == UnwrapIPv4(address) }
	return slices.ContainsFunc(s.Own, is) ||
		slices.ContainsFunc(s.Upstream.Addresses, func(proxy netip.AddrPort) bool { return is(proxy.Addr()) })
}

func (s *Server) isInSubnet(address netip.Addr) bool {
	address = UnwrapIPv4(address)
	return slices.ContainsFunc(s.Subnets, func(subnet netip.Prefix) bool { return subnet.Contains(address) })
}
