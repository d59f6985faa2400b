package millstream

import (
	"context"
	"sync"

	"millstream/pb"
)

// With the longest reasons, a message stays below the 4 MiB that a node accepts.
const messageSettlementsMax = 1000

// consumeCall is the sending side of one call of Consume. Its methods do not block.
type consumeCall struct {
	// It has an element when there is something to do.
	wake chan struct{}
	// The window that the node knows, and the jobs in it that belong to a task. The worker's mutex guards them.
	maxEntries uint32
	busy       int

	mu         sync.Mutex
	unsent     []*pb.ConsumeRequest
	isFinished bool
}

// sendTo sends the requests until the context ends. The receiving side reports errors.
func (c *consumeCall) sendTo(ctx context.Context, stream pb.DeliveryService_ConsumeClient) {
	for {
		select {
		case <-c.wake:
		case <-ctx.Done():
			return
		}
		c.mu.Lock()
		requests, isFinished := c.unsent, c.isFinished
		c.unsent = nil
		c.mu.Unlock()
		for _, request := range requests {
			if stream.Send(request) != nil {
				return
			}
		}
		if isFinished {
			_ = stream.CloseSend()
			return
		}
	}
}

func (c *consumeCall) change(change func()) {
	c.mu.Lock()
	change()
	c.mu.Unlock()
	signal(c.wake)
}

func (c *consumeCall) send(request *pb.ConsumeRequest) {
	c.change(func() { c.unsent = append(c.unsent, request) })
}

// settle sends up to messageSettlementsMax settlements in one message, together with the others that wait.
func (c *consumeCall) settle(settlements ...*pb.Settlement) {
	c.change(func() {
		var last *pb.Settlements
		if len(c.unsent) > 0 {
			last = c.unsent[len(c.unsent)-1].GetSettle()
		}
		if last == nil || len(last.Settlements)+len(settlements) > messageSettlementsMax {
			last = &pb.Settlements{}
			c.unsent = append(c.unsent, &pb.ConsumeRequest{Message: &pb.ConsumeRequest_Settle{Settle: last}})
		}
		last.Settlements = append(last.Settlements, settlements...)
	})
}

// finish closes this side after the requests that wait.
func (c *consumeCall) finish() {
	c.change(func() { c.isFinished = true })
}

// signal puts an element into a channel with room for one, unless it has one.
func signal(channel chan struct{}) {
	select {
	case channel <- struct{}{}:
	default:
	}
}
