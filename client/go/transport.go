package millstream

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"
)

const (
	// How long a node that has failed is not preferred as the leader. The client may reach it only through the others.
	avoidTime = 30 * time.Second
	// How long a response that is still arriving may exceed the default time limit: the largest page at 1 Mbit/s.
	downloadTimeMax = 50 * time.Second
)

var errClientClosed = &Error{message: "the client is closed", kind: ErrClosed}

// transport chooses a node, and makes single attempts.
type transport struct {
	options   Options
	addresses []string
	ports     portProbes

	mu sync.Mutex
	// The address that gets the next attempt.
	current       string
	connections   map[string]*connection
	avoidedUntil  map[string]time.Time
	authorization string
	tls           *tls.Config
	isClosed      bool
	// Names the cluster with which this client stays. The node decides.
	cluster string
}

func newTransport(options Options) (_ *transport, err error) {
	t := &transport{options: options, connections: map[string]*connection{}, avoidedUntil: map[string]time.Time{}}
	if t.addresses, err = options.addresses(); err != nil {
		return nil, err
	}
	if t.authorization, err = options.authorization(); err != nil {
		return nil, err
	}
	if t.tls, err = options.tlsConfig(); err != nil {
		return nil, err
	}
	if t.authorization != "" && t.tls == nil {
		if err = options.checkClearText(t.addresses); err != nil {
			return nil, err
		}
	}
	t.current, t.cluster = t.addresses[0], "new"
	return t, nil
}

// attempt is one call at one node.
type attempt struct {
	*connection
	transport     *transport
	authorization string
	cluster       string
	// A follower may refuse the call of Consume if the leader is among the endpoints.
	seeksLeader bool
	// A follower has named this node, which need not be the current one.
	isRedirected bool
}

func (t *transport) nextAttempt() (attempt, error) { return t.attemptAt("") }

// attemptAt prepares an attempt at a leader that a follower has named, or else at the current address.
func (t *transport) attemptAt(leader string) (attempt, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isClosed {
		return attempt{}, errClientClosed
	}
	address := cmp.Or(leader, t.current)
	c := t.connections[address]
	if c == nil || c.lifetime.Err() != nil {
		// A file can be missing or empty while it is replaced. The earlier certificates then remain.
		if renewed, err := t.options.tlsConfig(); err == nil {
			t.tls = renewed
		}
		var err error
		if c, err = connect(address, t.tls); err != nil {
			return attempt{}, err
		}
		t.connections[address] = c
	}
	return attempt{connection: c, transport: t, authorization: t.authorization, cluster: t.cluster, isRedirected: leader != ""}, nil
}

// started lets other calls follow a redirection once the leader has answered.
func (a attempt) started() {
	if a.isRedirected {
		a.transport.mu.Lock()
		defer a.transport.mu.Unlock()
		// Also if it is avoided: during an election, every node has failed.
		a.transport.current = a.address
	}
}

func (a attempt) withMetadata(ctx context.Context) context.Context {
	// The caller's own metadata is meant for other services, and may have their credentials.
	own := metadata.MD{"millstream-cluster": {a.cluster}}
	if a.authorization != "" {
		own.Set("authorization", a.authorization)
	}
	if a.seeksLeader {
		own.Set("millstream-endpoints", strings.Join(a.transport.addresses, ","))
	}
	return metadata.NewOutgoingContext(ctx, own)
}

// encodedRequests is the codec for requests that are encoded once for all attempts.
type encodedRequests struct{}

func (encodedRequests) Name() string                     { return "proto" }
func (encodedRequests) Marshal(body any) ([]byte, error) { return body.([]byte), nil }
func (encodedRequests) Unmarshal(data []byte, response any) error {
	return proto.Unmarshal(data, response.(proto.Message))
}

// unary sends a request.
func (a attempt) unary(ctx context.Context, method *method, body []byte, response proto.Message, limit timeLimit) *failure {
	defer a.begin(len(body))()
	deadline, last := limit.deadline, limit.deadline
	if limit.allowsOvertime {
		deadline = deadline.Add(uploadTime(int64(len(body))))
		if last = deadline; method.returnsPage {
			last = last.Add(downloadTimeMax)
		}
	}
	limited, cancel := context.WithDeadline(a.withMetadata(ctx), last)
	defer cancel()
	if deadline.Before(last) {
		defer time.AfterFunc(time.Until(deadline), func() {
			for a.isReceiving.Load() && sleep(limited, tick) {
			}
			cancel()
		}).Stop()
	}
	var header metadata.MD
	var node peer.Peer
	err := a.channel.Invoke(limited, method.path, body, response, grpc.ForceCodec(encodedRequests{}), grpc.Header(&header), grpc.Peer(&node))
	if err != nil {
		// grpc-go names the peer once it has opened a stream.
		return a.failed(ctx, err, node.Addr != nil)
	}
	// A follower that has forwarded the call names the leader, where calls are faster.
	if leader := header.Get("millstream-leader"); len(leader) > 0 {
		a.transport.prefer(leader[0])
	}
	return nil
}

// failed classifies the end of the attempt, and prepares the next one.
func (a attempt) failed(ctx context.Context, err error, wasSent bool) *failure {
	f := classify(a.address, err, wasSent)
	if why := context.Cause(a.lifetime); why != nil && f.reason == "" {
		f.message, f.isTimeout = fmt.Sprintf("%s: %v", a.address, why), false
	} else if !wasSent && !f.isTimeout {
		if !strings.Contains(f.message, "while dialing") {
			if problem := a.transport.ports.problem(a.address, a.tls); problem != "" {
				f.message += "; " + problem
			}
		}
		// A new channel has the renewed certificates, and does not wait before it connects.
		a.close(errors.New(strings.TrimPrefix(f.message, a.address+": ")))
	}
	t := a.transport
	t.mu.Lock()
	defer t.mu.Unlock()
	if named := f.metadata["cluster"]; named != "" && named != a.cluster {
		// Of concurrent attempts, the first one decides.
		if t.cluster == a.cluster {
			t.cluster = named
		}
		f.repeatsAtOnce = true
		return f
	}
	if leader := f.metadata["leader_address"]; f.reason == "NOT_LEADER" && a.seeksLeader && slices.Contains(t.addresses, leader) {
		f.redirection = leader
		return f
	}
	switch f.reason {
	case "UNAUTHENTICATED":
		t.renewPassword()
		if f.retryable = t.authorization != a.authorization; f.retryable {
			f.message += "; the next attempt has the new password"
		}
	case "OVERLOADED", "DISK_FULL", "STREAM_FULL":
	default:
		// Another call may have left the node already. A cancelled call says nothing about the node.
		if f.retryable && (t.current == a.address || a.isRedirected) && !errors.Is(ctx.Err(), context.Canceled) {
			t.avoidedUntil[a.address] = time.Now().Add(avoidTime)
			if t.current == a.address {
				t.current = t.addresses[(slices.Index(t.addresses, a.address)+1)%len(t.addresses)]
			}
		}
	}
	return f
}

func (t *transport) renewPassword() {
	// A pipe can be read only once.
	if file, err := os.Stat(t.options.PasswordFile); err == nil && file.Mode().IsRegular() {
		if renewed, err := t.options.authorization(); err == nil {
			t.authorization = renewed
		}
	}
}

func (t *transport) prefer(leader string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.Contains(t.addresses, leader) && time.Now().After(t.avoidedUntil[leader]) {
		t.current = leader
	}
}

func (t *transport) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isClosed = true
	for _, c := range t.connections {
		c.close(errClientClosed)
	}
}
