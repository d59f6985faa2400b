package main

import (
	"context"
	"log"
	"strings"
	"time"

	"consume/pb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// work calls handle for each delivery of a group, until ctx is cancelled or an error occurs that no retry can cure.
func work(ctx context.Context, client pb.DeliveryServiceClient, stream, group, name string, handle func(*pb.LeasedEntry) error) error {
	start := &pb.ConsumeStart{Stream: stream, Group: group, Consumer: name, MaxEntries: 10, MaxProcessingMs: 300_000}
	for ctx.Err() == nil {
		call, err := client.Consume(ctx)
		if err == nil {
			// If a Send fails, the next Recv returns the reason.
			_ = call.Send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Start{Start: start}})
		}
		for err == nil {
			var response *pb.ConsumeResponse
			response, err = call.Recv()
			for _, leased := range response.GetEntries().GetEntries() {
				result := &pb.Settlement{Id: leased.Entry.Id, Token: leased.Token, Action: pb.SettleAction_SETTLE_ACTION_ACK}
				if failure := handle(leased); failure != nil {
					result.Action, result.Reason = pb.SettleAction_SETTLE_ACTION_FAIL, strings.ToValidUTF8(failure.Error(), "?")
				}
				settle := &pb.Settlements{Settlements: []*pb.Settlement{result}}
				_ = call.Send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Settle{Settle: settle}})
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
