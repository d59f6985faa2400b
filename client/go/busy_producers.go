package millstream

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// busyProducers are the producers of a client that have queued entries, or an error that no flush has reported.
type busyProducers struct {
	mu       sync.Mutex
	all      map[*Producer]bool
	isClosed bool
}

// add returns false if the client is closed.
func (b *busyProducers) add(producer *Producer) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isClosed {
		return false
	}
	if b.all == nil {
		b.all = map[*Producer]bool{}
	}
	b.all[producer] = true
	return true
}

func (b *busyProducers) remove(producer *Producer) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.all, producer)
}

// close refuses further entries, and closes each producer within its timeout.
func (b *busyProducers) close() error {
	b.mu.Lock()
	producers := slices.Collect(maps.Keys(b.all))
	b.isClosed = true
	b.mu.Unlock()
	// They all send meanwhile, so their timeouts begin together.
	start := time.Now()
	var failures []error
	for _, producer := range producers {
		ctx, cancel := context.WithDeadline(context.Background(), start.Add(producer.calls.timeout))
		if err := producer.Close(ctx); err != nil {
			failures = append(failures, fmt.Errorf("the producer of the stream %q: %w", producer.stream, err))
		}
		cancel()
		b.remove(producer)
	}
	return errors.Join(failures...)
}
