// Consumes a group with DeliveryService.Consume, and reconnects to the next node when the call ends.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"consume/pb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
)

func handle(entry *pb.Entry) error {
	for _, field := range entry.Fields {
		if string(field.Name) == "customer" {
			fmt.Printf("%q\n", field.Value)
			return nil
		}
	}
	return errors.New("no customer")
}

func consume(address string, start *pb.ConsumeStart) error {
	// Pings detect a node that is frozen or cut off. grpc-go allows no interval below 10 seconds.
	pings := grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 2 * time.Second})
	connection, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), pings)
	if err != nil {
		return err
	}
	defer connection.Close()
	call, err := pb.NewDeliveryServiceClient(connection).Consume(context.Background(), grpc.MaxCallRecvMsgSize(64<<20))
	if err != nil {
		return err
	}
	// If Send fails, the next Recv returns the reason.
	_ = call.Send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Start{Start: start}})
	for {
		response, err := call.Recv()
		if err != nil {
			return err
		}
		for _, leased := range response.GetEntries().GetEntries() {
			result := &pb.Settlement{Id: leased.Entry.Id, Token: leased.Token, Action: pb.SettleAction_SETTLE_ACTION_ACK}
			if err := handle(leased.Entry); err != nil {
				// 250 characters stay below the limit of 1,024 bytes.
				result.Action, result.Reason = pb.SettleAction_SETTLE_ACTION_FAIL, strings.ToValidUTF8(fmt.Sprintf("%.250s", err), "?")
			}
			settle := &pb.Settlements{Settlements: []*pb.Settlement{result}}
			_ = call.Send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Settle{Settle: settle}})
		}
	}
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: consume HOST:PORT[,HOST:PORT...] STREAM GROUP")
	}
	addresses := strings.Split(os.Args[1], ",")
	host, _ := os.Hostname()
	start := &pb.ConsumeStart{Stream: os.Args[2], Group: os.Args[3], Consumer: fmt.Sprint(host, "-", os.Getpid()), MaxEntries: 10}
	for attempt := 0; ; attempt++ {
		err := consume(addresses[attempt%len(addresses)], start)
		switch status.Code(err) {
		case codes.InvalidArgument, codes.NotFound, codes.PermissionDenied, codes.Unauthenticated, codes.Unimplemented:
			log.Fatal(err)
		}
		log.Print(err)
		time.Sleep(200 * time.Millisecond)
	}
}
