package millstream

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"time"
)

const (
	// It changes nothing. A Redis port answers it, and the other protocols answer with their own kind of error.
	redisPing = "*1\r\n$4\r\nPING\r\n"
	// The time limit of a probe, and the least time between two at one address.
	probeTime = 3 * time.Second

	// The first bytes of answers: that of the length of a SETTINGS frame, and the record type of an alert.
	http2Byte = "\x00"
	tlsByte   = "\x15"
)

// portProbes finds out what listens at addresses that accept connections, but do not answer like a node.
type portProbes struct {
	mu        sync.Mutex
	startedAt map[string]time.Time
	problems  map[string]string
}

// problem returns what is known to be wrong with a port, or "". The probe runs in the background, and serves the call's later attempts:
// waiting for a frozen node would delay a failover.
func (p *portProbes) problem(address string, config *tls.Config) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.startedAt == nil {
		p.startedAt, p.problems = map[string]time.Time{}, map[string]string{}
	}
	if time.Since(p.startedAt[address]) > probeTime {
		p.startedAt[address] = time.Now()
		go func() {
			problem := probe(address, config)
			p.mu.Lock()
			defer p.mu.Unlock()
			p.problems[address] = problem
		}()
	}
	return p.problems[address]
}

func probe(address string, config *tls.Config) string {
	ctx, cancel := context.WithTimeout(context.Background(), probeTime)
	defer cancel()
	answer := firstByte(ctx, (&net.Dialer{}).DialContext, address)
	switch {
	case answer == tlsByte && config != nil:
		answer = firstByte(ctx, (&tls.Dialer{Config: config}).DialContext, address)
	case answer == tlsByte:
		return "the port uses TLS: set CAFile"
	case answer == http2Byte && config != nil:
		return "the port does not use TLS: omit CAFile, CertFile, KeyFile and TLS"
	case answer == "" && config == nil:
		// Some proxies close such a connection without an alert.
		return "if the cluster uses TLS, set CAFile"
	}
	switch answer {
	case "+", "-":
		return "this is a port for Redis clients: use the node's gRPC port, by default 7420"
	case "H":
		return "this is an HTTP port, as for metrics: use the node's gRPC port, by default 7420"
	}
	return ""
}

// firstByte returns that of the answer to a ping, or "" without one.
func firstByte(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error), address string) string {
	conn, err := dial(ctx, "tcp", address)
	if err != nil {
		return ""
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	// A server can answer and close before it has read the ping.
	_, _ = io.WriteString(conn, redisPing)
	answer, _ := io.ReadAll(io.LimitReader(conn, 1))
	return string(answer)
}
