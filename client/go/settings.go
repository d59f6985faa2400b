package millstream

import (
	"context"

	"millstream/pb"
)

// ConfigureStream changes at least one setting, keeps the others, and returns all. It creates a missing stream.
func (c *Client) ConfigureStream(ctx context.Context, stream string, changes StreamChanges) (StreamSettings, error) {
	request := &pb.ConfigureStreamRequest{Stream: stream, CreateStream: true}
	if err := toMessage(changes, request); err != nil {
		return StreamSettings{}, err
	}
	response, err := invoke[pb.ConfigureStreamResponse](ctx, c, request)
	return fromMessage[StreamSettings](response.Config), err
}

// GetStreamSettings returns the settings that [Client.ConfigureStream] changes. It fails with [ErrNotFound] for a missing stream.
func (c *Client) GetStreamSettings(ctx context.Context, stream string) (StreamSettings, error) {
	response, err := invoke[pb.GetStreamResponse](ctx, c, &pb.GetStreamRequest{Stream: stream})
	return fromMessage[StreamSettings](response.Config), err
}

// SetCapacity replaces the limits at which a stream refuses new entries. The zero value removes them. It fails with [ErrNotFound] for a
// missing stream.
func (c *Client) SetCapacity(ctx context.Context, stream string, capacity Capacity) error {
	request := &pb.SetCapacityRequest{Stream: stream, Capacity: &pb.Capacity{}}
	if err := toMessage(capacity, request.Capacity); err != nil {
		return err
	}
	return c.call(ctx, request, &pb.SetCapacityResponse{})
}

// GetCapacity returns the capacity of a stream, and how full it is. It fails with [ErrNotFound] for a missing stream.
func (c *Client) GetCapacity(ctx context.Context, stream string) (CapacityInfo, error) {
	response, err := invoke[pb.GetCapacityResponse](ctx, c, &pb.GetCapacityRequest{Stream: stream})
	if response.Capacity == nil {
		response.Capacity = &pb.Capacity{}
	}
	return fromMessage[CapacityInfo](response), err
}

// SetDefaults replaces the defaults for a pattern of 1 to 256 bytes, such as "jobs:*", and returns true if it had some before. Existing
// streams and groups keep their settings. All calls for defaults need administrative rights.
func (c *Client) SetDefaults(ctx context.Context, pattern string, defaults Defaults) (bool, error) {
	request := &pb.SetDefaultsRequest{Pattern: []byte(pattern), Defaults: &pb.Defaults{}}
	if err := toMessage(defaults, request.Defaults); err != nil {
		return false, err
	}
	response, err := invoke[pb.SetDefaultsResponse](ctx, c, request)
	return response.Replaced, err
}

// DeleteDefaults deletes the defaults for a pattern. It returns false if there were none.
func (c *Client) DeleteDefaults(ctx context.Context, pattern string) (bool, error) {
	response, err := invoke[pb.DeleteDefaultsResponse](ctx, c, &pb.DeleteDefaultsRequest{Pattern: []byte(pattern)})
	return response.Deleted, err
}

// ListDefaults returns the defaults of all patterns.
func (c *Client) ListDefaults(ctx context.Context) (map[string]Defaults, error) {
	request, found := &pb.ListDefaultsRequest{}, map[string]Defaults{}
	for {
		page, err := invoke[pb.ListDefaultsResponse](ctx, c, request)
		if err != nil {
			return nil, err
		}
		for _, item := range page.Patterns {
			found[string(item.Pattern)] = fromMessage[Defaults](item.Defaults)
		}
		if request.PageToken = page.NextPageToken; len(request.PageToken) == 0 {
			return found, nil
		}
	}
}
