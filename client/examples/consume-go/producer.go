package main

import (
	"context"

	"consume/pb"
)

// produce appends an order and returns its id. A repetition within 5 minutes returns the same id and appends nothing.
func produce(ctx context.Context, client pb.StreamServiceClient, stream, order string) (*pb.EntryId, error) {
	response, err := client.Append(ctx, &pb.AppendRequest{
		Stream:  stream,
		Fields:  []*pb.Field{{Name: []byte("order"), Value: []byte(order)}},
		Request: &pb.RequestIdentity{Key: stream + "/" + order},
	})
	return response.GetId(), err
}
