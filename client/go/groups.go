package millstream

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"

	"millstream/pb"
)

func toPosition(after ID) *pb.GroupPosition {
	if after == End {
		return &pb.GroupPosition{Position: &pb.GroupPosition_End{End: true}}
	}
	return &pb.GroupPosition{Position: &pb.GroupPosition_After{After: toID(after)}}
}

// DeclareQueue prepares a stream and a group for [Client.Consume]. It creates what is missing; a new group begins with the first entry.
//
// It sets the options that the policy has, and keeps the group's others. What is then still missing gets a default: a lease of 30 s, a
// backoff of 1 s to 1 min, at most 20 deliveries, and the stream's name with ":dead" as the dead-letter stream. It takes the option
// [DeleteFinished]. It returns false if the queue was like this already, so each instance of a program can call it at its start.
func (c *Client) DeclareQueue(ctx context.Context, stream, group string, policy Policy, options ...Option) (bool, error) {
	o, err := collect(options, "DeleteFinished")
	request := &pb.DeclareQueueRequest{Stream: stream, Group: group, Policy: &pb.Policy{}, DeleteFinished: o.deletesFinished}
	if err := cmp.Or(err, toMessage(policy, request.Policy)); err != nil {
		return false, err
	}
	response, err := invoke[pb.DeclareQueueResponse](ctx, c, request)
	return response.Changed, err
}

// CreateGroup creates a group that reads the entries after an id: with [Start] all, and with [End] only new ones. It also creates a
// missing stream. It returns false, and changes nothing, if the group exists.
func (c *Client) CreateGroup(ctx context.Context, stream, group string, after ID) (bool, error) {
	request := &pb.CreateGroupRequest{Stream: stream, Group: group, Position: toPosition(after), CreateStream: true}
	err := c.call(ctx, request, &pb.CreateGroupResponse{})
	if details(err).Reason == "GROUP_EXISTS" {
		return false, nil
	}
	return err == nil, err
}

// SetGroupPosition moves a group, so that it reads the entries after an id again, or skips those before. After a move
// back, a group with a policy refuses the results of earlier deliveries, so its workers can keep running.
func (c *Client) SetGroupPosition(ctx context.Context, stream, group string, after ID) error {
	return c.call(ctx, &pb.SetGroupPositionRequest{Stream: stream, Group: group, Position: toPosition(after)}, &pb.SetGroupPositionResponse{})
}

// DeleteGroup deletes a group with its pending entries. It returns false if the group did not exist.
func (c *Client) DeleteGroup(ctx context.Context, stream, group string) (bool, error) {
	response, err := invoke[pb.DeleteGroupResponse](ctx, c, &pb.DeleteGroupRequest{Stream: stream, Group: group})
	return response.Deleted, err
}

// GroupInfo describes a group.
type GroupInfo struct {
	Name string
	// Pending is the number of entries that were read but not acknowledged.
	Consumers, Pending int64
	LastDeliveredID    ID
	// Lag is the number of entries not yet delivered. It is -1 if deletions have made it unknown.
	Lag int64
}

// Groups yields the groups of a stream. It fails with [ErrNotFound] for a missing stream.
func (c *Client) Groups(ctx context.Context, stream string) iter.Seq2[GroupInfo, error] {
	return paged(func() func() ([]GroupInfo, bool, error) {
		request := &pb.ListGroupsRequest{Stream: stream}
		return func() ([]GroupInfo, bool, error) {
			page, err := invoke[pb.ListGroupsResponse](ctx, c, request)
			request.PageToken = page.NextPageToken
			return convertAll(page.Groups, fromGroup), len(page.NextPageToken) > 0, err
		}
	})
}

func fromGroup(group *pb.GroupInfo) GroupInfo {
	info := GroupInfo{group.Group, int64(group.Consumers), int64(group.Pending), fromID(group.LastDeliveredId), -1}
	if group.Lag != nil {
		info.Lag = int64(*group.Lag)
	}
	return info
}

// SetPolicy replaces the whole policy of a group.
func (c *Client) SetPolicy(ctx context.Context, stream, group string, policy Policy) error {
	request := &pb.SetPolicyRequest{Stream: stream, Group: group, Policy: &pb.Policy{}}
	if err := toMessage(policy, request.Policy); err != nil {
		return err
	}
	return c.call(ctx, request, &pb.SetPolicyResponse{})
}

// UpdatePolicy sets the options that changes has, removes those named in remove, and keeps the others.
func (c *Client) UpdatePolicy(ctx context.Context, stream, group string, changes Policy, remove ...pb.PolicyOption) error {
	request := &pb.SetPolicyRequest{Stream: stream, Group: group, Policy: &pb.Policy{}, Update: slices.Clone(remove)}
	if err := toMessage(changes, request.Policy); err != nil {
		return err
	}
	// An option has the number of its field.
	request.Policy.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		request.Update = append(request.Update, pb.PolicyOption(field.Number()))
		return true
	})
	// Without options, the request would replace the whole policy.
	if count := len(request.Update); count == 0 || len(slices.Compact(slices.Sorted(slices.Values(request.Update)))) < count {
		return invalid("changes", "at least one option is needed, and none can be both set and removed")
	}
	slices.Sort(request.Update)
	return c.call(ctx, request, &pb.SetPolicyResponse{})
}

// RemovePolicy removes the policy of a group, which then first delivers the entries that wait.
func (c *Client) RemovePolicy(ctx context.Context, stream, group string) error {
	return c.call(ctx, &pb.SetPolicyRequest{Stream: stream, Group: group}, &pb.SetPolicyResponse{})
}

// GetPolicy returns the policy of a group with its counters.
func (c *Client) GetPolicy(ctx context.Context, stream, group string) (PolicyInfo, error) {
	response, err := invoke[pb.GetPolicyResponse](ctx, c, &pb.GetPolicyRequest{Stream: stream, Group: group})
	return fromMessage[PolicyInfo](response), err
}

// PauseGroup stops the deliveries of a group. It returns false if the group was paused already.
func (c *Client) PauseGroup(ctx context.Context, stream, group string) (bool, error) {
	response, err := invoke[pb.PauseGroupResponse](ctx, c, &pb.PauseGroupRequest{Stream: stream, Group: group})
	return response.Changed, err
}

// ResumeGroup continues the deliveries of a group, and closes its circuit breaker. It returns false if the group was not paused.
func (c *Client) ResumeGroup(ctx context.Context, stream, group string) (bool, error) {
	response, err := invoke[pb.ResumeGroupResponse](ctx, c, &pb.ResumeGroupRequest{Stream: stream, Group: group})
	return response.Changed, err
}

// Cancel cancels up to 10,000 jobs in all groups, by deleting their entries and dead letters. The context of a running handler ends,
// and its result is not stored. It returns the number of those that existed.
func (c *Client) Cancel(ctx context.Context, stream string, ids ...ID) (int64, error) {
	if len(ids) == 0 {
		return 0, nil
	}
	request := &pb.DeleteEntriesRequest{Stream: stream, Ids: convertAll(ids, toID), References: pb.References_REFERENCES_DELETE}
	response, err := invoke[pb.DeleteEntriesResponse](ctx, c, request)
	return int64(response.Deleted), err
}

// DeadLetter is an entry of a dead-letter stream.
type DeadLetter struct {
	// Entry has its id in the dead-letter stream, and the fields of the original entry.
	Entry
	Stream     string
	OriginalID ID
	// Consumer is the last one. It is empty if there was none.
	Group, Consumer string
	DeliveryCount   int64
	Reason          string
}

// The last fields of a dead letter.
var deadLetterFields = []string{
	"dead-letter-stream", "dead-letter-id", "dead-letter-group", "dead-letter-consumer", "dead-letter-deliveries", "dead-letter-reason",
}

func toDeadLetter(entry Entry) (DeadLetter, bool) {
	own := len(entry.Fields) - len(deadLetterFields)
	if own < 0 || !slices.EqualFunc(entry.Fields[own:], deadLetterFields, func(field Field, name string) bool { return field.Name == name }) {
		return DeadLetter{}, false
	}
	values := convertAll(entry.Fields[own:], func(field Field) string { return field.Value })
	id, idErr := ParseID(values[1])
	count, countErr := strconv.ParseInt(values[4], 10, 64)
	letter := DeadLetter{Entry{entry.ID, entry.Fields[:own]}, values[0], id, values[2], values[3], count, values[5]}
	return letter, idErr == nil && countErr == nil
}

// DeadLetters yields the dead letters in a dead-letter stream, like [Client.Range]. It skips other entries.
func (c *Client) DeadLetters(ctx context.Context, deadLetterStream string, options RangeOptions) iter.Seq2[DeadLetter, error] {
	return entries(ctx, c, deadLetterStream, nil, options, toDeadLetter)
}

// DiscardDeadLetters deletes up to 10,000 dead letters by their ids in that stream. It returns the number of those that existed.
func (c *Client) DiscardDeadLetters(ctx context.Context, deadLetterStream string, ids ...ID) (int64, error) {
	return c.Cancel(ctx, deadLetterStream, ids...)
}

// RedriveOptions select dead letters by their ids in the dead-letter stream. The zero value selects all that exist now.
type RedriveOptions struct {
	// Start and End are inclusive.
	Start, End ID
}

// Redriven has the numbers of the group's dead letters that were returned to it, and that must stay, such as pending ones.
type Redriven struct {
	Redriven, Skipped int64
}

// Redrive returns dead letters to their group. Each 1,000 are one command, so an error can leave a part of them returned.
func (c *Client) Redrive(ctx context.Context, stream, group, deadLetterStream string, options RedriveOptions) (Redriven, error) {
	var total Redriven
	request := &pb.RedriveRequest{Stream: stream, Group: group, DeadLetterStream: deadLetterStream}
	request.Start, request.End = toBound(options.Start), toBound(options.End)
	// Without an end, entries that fail again at once could keep this method running.
	if request.End == nil {
		for last, err := range c.Range(ctx, deadLetterStream, RangeOptions{Reverse: true, Count: 1}) {
			if err != nil {
				return total, err
			}
			request.End = toBound(last.ID)
		}
	}
	for {
		page, err := invoke[pb.RedriveResponse](ctx, c, request)
		total.Redriven += int64(page.Redriven)
		total.Skipped += int64(page.Skipped)
		if request.Start = inclusive(page.NextStart); request.Start == nil {
			return total, err
		}
	}
}
