package main

import (
	"context"
	"log"
	"strings"
	"sync"
	"time"

	"consume/pb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const handlers, timeLimit = 10, 5 * time.Minute

// A handler must return when its context ends.
type handler func(context.Context, *pb.LeasedEntry) error

// work calls handle for each delivery of a group, until ctx is cancelled or an error occurs that no retry can cure.
func work(ctx context.Context, client pb.DeliveryServiceClient, stream, group, name string, handle handler) error {
	start := &pb.ConsumeStart{Stream: stream, Group: group, Consumer: name,
		MaxEntries: handlers, MaxProcessingMs: uint64(timeLimit.Milliseconds())}
	for ctx.Err() == nil {
		call, err := client.Consume(ctx)
		var sending sync.Mutex
		send := func(request *pb.ConsumeRequest) {
			sending.Lock()
			defer sending.Unlock()
			_ = call.Send(request) // If it fails, the next Recv returns the reason.
		}
		if err == nil {
			send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Start{Start: start}})
		}
		for err == nil {
			var response *pb.ConsumeResponse
			if response, err = call.Recv(); response.GetHeartbeat() != nil {
				send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Heartbeat{Heartbeat: true}})
			}
			for _, leased := range response.GetEntries().GetEntries() {
				go func(leased *pb.LeasedEntry) { send(process(ctx, leased, handle)) }(leased)
			}
		}
		switch status.Code(err) {
		case codes.InvalidArgument, codes.NotFound, codes.PermissionDenied, codes.Unauthenticated, codes.Unimplemented:
			return err
		}
		log.Print(err)
		time.Sleep(200 * time.Millisecond)
	}
	return ctx.Err()
}

func process(ctx context.Context, leased *pb.LeasedEntry, handle handler) *pb.ConsumeRequest {
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	result := &pb.Settlement{Id: leased.Entry.Id, Token: leased.Token, Action: pb.SettleAction_SETTLE_ACTION_ACK}
	if err := handle(ctx, leased); err != nil {
		result.Action, result.Reason = pb.SettleAction_SETTLE_ACTION_FAIL, strings.ToValidUTF8(err.Error(), "?")
	}
	return &pb.ConsumeRequest{Message: &pb.ConsumeRequest_Settle{Settle: &pb.Settlements{Settlements: []*pb.Settlement{result}}}}
}
