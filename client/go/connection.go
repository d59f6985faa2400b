package millstream

import (
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	connectTimeout = 2 * time.Second
	// Silence is counted in ticks, so that the time in which this process stood still is not blamed on the node.
	tick      = 500 * time.Millisecond
	deadTicks = 6
	// Half of 1 Mbit/s.
	slowLinkBytesPerMs = 60
	// A smaller request delays a health check by less than a second on such a link.
	largeRequestBytes = 32 << 10
	// More bytes in one tick are a part of a large response.
	receivingBytes = 4 << 10
)

// connection is the channel to one address. It closes itself within 4 s if its node is frozen or cut off. The pings of grpc-go
// would need 12 s, and would wait behind a large message on a slow link.
type connection struct {
	address string
	tls     *tls.Config
	channel *grpc.ClientConn
	// It ends with the reason for which the connection was closed.
	lifetime context.Context
	end      context.CancelCauseFunc

	calls, requestBytes, receivedBytes atomic.Int64
	isReceiving                        atomic.Bool
}

// countingConn counts the bytes that arrive.
type countingConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countingConn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	c.received.Add(int64(n))
	return n, err
}

// openChannel returns a channel that connects with its first call, and never through a proxy.
func openChannel(address string, config *tls.Config, received *atomic.Int64) (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if config != nil {
		security = credentials.NewTLS(config)
	}
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return countingConn{conn, received}, nil
	}
	return grpc.NewClient("passthrough:///"+address,
		grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(security),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: connectTimeout}),
		grpc.WithDisableRetry(),
		// The server limits the size of its responses.
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
}

func connect(address string, config *tls.Config) (_ *connection, err error) {
	c := &connection{address: address, tls: config}
	if c.channel, err = openChannel(address, config, &c.receivedBytes); err != nil {
		return nil, invalid("Endpoints", err.Error())
	}
	c.lifetime, c.end = context.WithCancelCause(context.Background())
	go c.watch()
	return c, nil
}

func (c *connection) close(why error) {
	c.end(why)
	c.channel.Close()
}

// begin counts a call until the returned function is called.
func (c *connection) begin(requestBytes int) (end func()) {
	c.calls.Add(1)
	c.requestBytes.Add(int64(requestBytes))
	return func() {
		c.calls.Add(-1)
		c.requestBytes.Add(-int64(requestBytes))
	}
}

// uploadTime is how long a large request may need on a slow link.
func uploadTime(bytes int64) time.Duration {
	if bytes <= largeRequestBytes {
		return 0
	}
	return time.Duration(bytes/slowLinkBytesPerMs) * time.Millisecond
}

// watch sends health checks while calls wait and nothing arrives. Behind a large request they arrive late, so the node may then
// answer on a second connection instead.
func (c *connection) watch() {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	var seen, silent int64
	var unconfirmed atomic.Int64
	for {
		select {
		case <-c.lifetime.Done():
			return
		case <-ticker.C:
		}
		arrived := c.receivedBytes.Load() - seen
		seen += arrived
		c.isReceiving.Store(arrived > receivingBytes)
		if arrived > 0 || c.calls.Load() == 0 {
			silent = 0
			unconfirmed.Store(0)
			continue
		}
		silent++
		if unconfirmed.Add(1) >= deadTicks {
			c.close(fmt.Errorf("the connection was silent for %v", time.Duration(silent)*tick))
			return
		}
		if silent%2 == 1 {
			go c.checkHealth(c.channel)
		} else if time.Duration(silent)*tick < uploadTime(c.requestBytes.Load()) {
			go func() {
				if c.answersOnSecondConnection() {
					unconfirmed.Store(0)
				}
			}()
		}
	}
}

func (c *connection) answersOnSecondConnection() bool {
	channel, err := openChannel(c.address, c.tls, new(atomic.Int64))
	if err != nil {
		return false
	}
	defer channel.Close()
	return c.checkHealth(channel) == nil
}

func (c *connection) checkHealth(channel *grpc.ClientConn) error {
	ctx, cancel := context.WithTimeout(c.lifetime, deadTicks*tick)
	defer cancel()
	return channel.Invoke(ctx, "/grpc.health.v1.Health/Check", &emptypb.Empty{}, &emptypb.Empty{})
}
