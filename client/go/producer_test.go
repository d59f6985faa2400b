package millstream

import (
	"math"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"millstream/pb"
)

func TestAFullBatchPassesADefaultNginx(t *testing.T) {
	const nginxBytesMax, grpcPrefixBytes = 1 << 20, 5
	for _, size := range []int{batchBytesMax(time.Minute)/batchEntriesMax - 20, 20_000, 64 << 10} {
		p := &Producer{calls: &calls{timeout: time.Minute}}
		operation := NewBatch().Append("s", Map{"n": string(make([]byte, size))}).operations[0]
		for range 2 * batchEntriesMax {
			p.queue = append(p.queue, &PendingAppend{operation: operation, bytes: proto.Size(operation)})
		}
		request := &pb.BatchRequest{
			Operations: convertAll(p.nextBatch(batchEntriesMax), func(entry *PendingAppend) *pb.BatchOperation { return entry.operation }),
			Mode:       pb.BatchMode_BATCH_MODE_CONTINUE_ON_ERROR,
			Request:    &pb.RequestIdentity{SessionId: math.MaxUint64, Sequence: math.MaxUint64, CompletedBelow: math.MaxUint64},
		}
		if bytes := grpcPrefixBytes + proto.Size(request); bytes > nginxBytesMax || bytes < nginxBytesMax*9/10 {
			t.Errorf("entries of %d bytes make a request of %d", size, bytes)
		}
	}
}
