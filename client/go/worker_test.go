package millstream_test

import (
	"context"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"millstream"
	"millstream/pb"
)

const hourMs = 3_600_000

var started = &pb.ConsumeResponse{Message: &pb.ConsumeResponse_Started{Started: &pb.ConsumeStarted{LeaseMs: hourMs, HeartbeatMs: hourMs}}}

// fakeNode lets a test decide when entries arrive, and see the messages of a worker.
type fakeNode struct {
	pb.UnimplementedDeliveryServiceServer
	consume func(call pb.DeliveryService_ConsumeServer) error
}

func (n *fakeNode) Consume(call pb.DeliveryService_ConsumeServer) error { return n.consume(call) }

func (n *fakeNode) start(t *testing.T) (endpoint string) {
	listener, server := must(net.Listen("tcp", "127.0.0.1:0")), grpc.NewServer()
	pb.RegisterDeliveryServiceServer(server, n)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

// deliver serves a call with the entries 1-1 to 1-count, whose tokens are their numbers. They arrive together, whatever the window.
func deliver(call pb.DeliveryService_ConsumeServer, count uint64, observe func(*pb.ConsumeRequest), retries ...uint64) error {
	send := func(response *pb.ConsumeResponse) { _ = call.Send(response) }
	entries := &pb.LeasedEntries{LeaseMs: hourMs}
	for n := range count {
		entries.Entries = append(entries.Entries, &pb.LeasedEntry{Entry: &pb.Entry{Id: &pb.EntryId{Ms: 1, Seq: n + 1}}, Token: n + 1})
	}
	for _, token := range retries {
		entries.Entries[token-1].DeliveryCount = 2
	}
	for {
		request, err := call.Recv()
		if err != nil {
			return nil
		}
		observe(request)
		switch {
		case request.GetStart() != nil:
			send(started)
			send(&pb.ConsumeResponse{Message: &pb.ConsumeResponse_Entries{Entries: entries}})
		case request.GetDrain():
			send(&pb.ConsumeResponse{Message: &pb.ConsumeResponse_Drained{Drained: true}})
		case request.GetSettle() != nil:
			settled := &pb.SettlementResults{}
			for _, it := range request.GetSettle().Settlements {
				settled.Results = append(settled.Results, &pb.SettlementResult{Id: it.Id, Token: it.Token, Action: it.Action, Accepted: true})
			}
			send(&pb.ConsumeResponse{Message: &pb.ConsumeResponse_Settled{Settled: settled}})
		}
	}
}

// connectTo returns a context that ends with stop, or after a minute.
func connectTo(t *testing.T, log io.Writer, endpoints ...string) (ctx context.Context, stop func(), client *millstream.Client) {
	client = must(millstream.New(millstream.Options{Endpoints: endpoints, Logger: slog.New(slog.NewTextHandler(log, nil))}))
	ctx, stop = context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(func() { stop(); client.Close() })
	return ctx, stop, client
}

func TestTheEntriesOfAGrownWindowDoNotWaitBehindASlowHandler(t *testing.T) {
	const slow, count = 40, 50
	var windows []uint32
	var released []uint64
	returned := make(chan struct{})
	observe := func(request *pb.ConsumeRequest) {
		select {
		case <-returned:
			return
		default:
		}
		if window, ok := request.Message.(*pb.ConsumeRequest_MaxEntries); ok && len(released) == 0 {
			windows = append(windows, window.MaxEntries)
		}
		for _, settlement := range request.GetSettle().GetSettlements() {
			if settlement.Action == pb.SettleAction_SETTLE_ACTION_RELEASE {
				if released = append(released, settlement.Token); settlement.Token == count {
					close(returned)
				}
			}
		}
	}
	node := &fakeNode{consume: func(call pb.DeliveryService_ConsumeServer) error { return deliver(call, count, observe) }}
	ctx, stop, client := connectTo(t, testWriter{t}, node.start(t))
	handler := func(_ context.Context, job millstream.Delivery) (*millstream.Batch, error) {
		if job.Token == slow {
			<-returned
			stop()
		}
		return nil, nil
	}
	check(client.Consume(ctx, "s", "g", handler, millstream.ConsumeOptions{}))
	<-returned
	if len(windows) < 2 || windows[0] != 4 || windows[len(windows)-1] != 0 {
		t.Errorf("the windows before the first release are %v", windows)
	}
	if !slices.Equal(released, []uint64{42, 43, 44, 45, 46, 47, 48, 49, 50}) {
		t.Errorf("released: %v", released)
	}
}

func TestAFailureOrARetryReleasesTheEntriesBeyondTheBase(t *testing.T) {
	for _, c := range []struct {
		failing uint64
		retries []uint64
		handled []uint64
	}{{3, nil, []uint64{1, 2, 3, 4, 5}}, {0, []uint64{9}, []uint64{1, 2}}} {
		node := &fakeNode{}
		ctx, stop, client := connectTo(t, io.Discard, node.start(t))
		settled := 0
		node.consume = func(call pb.DeliveryService_ConsumeServer) error {
			return deliver(call, 10, func(request *pb.ConsumeRequest) {
				if settled += len(request.GetSettle().GetSettlements()); settled >= 10 {
					stop()
				}
			}, c.retries...)
		}
		var handled []uint64
		handler := func(_ context.Context, job millstream.Delivery) (*millstream.Batch, error) {
			if handled = append(handled, job.Token); job.Token == c.failing {
				return nil, io.EOF
			}
			return nil, nil
		}
		check(client.Consume(ctx, "s", "g", handler, millstream.ConsumeOptions{}))
		if !slices.Equal(handled, c.handled) {
			t.Errorf("handled %v instead of %v", handled, c.handled)
		}
	}
}

func TestAWorkerMovesToTheLeaderUnlessThatFails(t *testing.T) {
	for _, c := range []struct {
		// What b does. The follower a names it as the leader.
		behaviour string
		// The node of each call, with a question mark if the call has named the endpoints.
		calls   string
		mayWarn bool
	}{{"leads", "a? b", false}, {"names a", "a? b", false}, {"fails", "a? b a", true}, {"fails later", "a? b a? b", true}} {
		calls, endpoints := make(chan string, 100), make([]string, 2)
		nodes, hasFailed := []*fakeNode{{}, {}}, make(chan struct{}, 1)
		ready := make(chan struct{})
		for i, name := range []string{"a", "b"} {
			nodes[i].consume = func(call pb.DeliveryService_ConsumeServer) error {
				<-ready
				named := metadata.ValueFromIncomingContext(call.Context(), "millstream-endpoints")
				seeks := slices.Equal(named, []string{strings.Join(endpoints, ",")})
				calls <- name + strings.Repeat("?", len(named))
				switch {
				case seeks && (name == "a" || c.behaviour == "names a"):
					info := &errdetails.ErrorInfo{Domain: "millstream", Reason: "NOT_LEADER", Metadata: map[string]string{"leader_address": endpoints[1-i]}}
					return must(status.New(codes.Unavailable, "not the leader").WithDetails(info)).Err()
				case name == "b" && c.behaviour == "fails":
					return status.Error(codes.Unavailable, "failed")
				case name == "b" && c.behaviour == "fails later" && len(hasFailed) == 0:
					hasFailed <- struct{}{}
					return call.Send(started)
				}
				return deliver(call, 1, func(*pb.ConsumeRequest) {})
			}
			endpoints[i] = nodes[i].start(t)
		}
		close(ready)
		var log strings.Builder
		ctx, stop, client := connectTo(t, &log, endpoints...)
		handler := func(context.Context, millstream.Delivery) (*millstream.Batch, error) { stop(); return nil, nil }
		check(client.Consume(ctx, "s", "g", handler, millstream.ConsumeOptions{}))
		var seen []string
		for len(calls) > 0 {
			seen = append(seen, <-calls)
		}
		if strings.Join(seen, " ") != c.calls || !c.mayWarn && log.Len() > 0 {
			t.Errorf("b %s: the calls are %v, and the log has %q", c.behaviour, seen, &log)
		}
	}
}
