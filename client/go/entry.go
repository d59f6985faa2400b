package millstream

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"millstream/pb"
)

// ID is the id of an entry, or the ticket of a scheduled entry. Its text is "ms-seq".
type ID struct {
	// Ms is a time in milliseconds since the Unix epoch.
	Ms uint64
	// Seq distinguishes entries of the same millisecond.
	Seq uint64
}

var (
	// Start is the position before all entries, 0-0.
	Start = ID{}
	// End is the position of a group or a tail that gets only new entries.
	End = ID{math.MaxUint64, math.MaxUint64}
)

// ParseID parses "ms-seq". Other text is an [ErrInvalidArgument].
func ParseID(text string) (ID, error) {
	first, second, _ := strings.Cut(text, "-")
	ms, msErr := strconv.ParseUint(first, 10, 64)
	seq, seqErr := strconv.ParseUint(second, 10, 64)
	if msErr != nil || seqErr != nil {
		return ID{}, invalid("id", "must be two unsigned 64-bit numbers, as in 1700000000000-0")
	}
	return ID{ms, seq}, nil
}

func (id ID) String() string {
	return strconv.FormatUint(id.Ms, 10) + "-" + strconv.FormatUint(id.Seq, 10)
}

// Compare returns -1, 0 or 1 if the id is before, equal to, or after the other one.
func (id ID) Compare(other ID) int {
	return cmp.Or(cmp.Compare(id.Ms, other.Ms), cmp.Compare(id.Seq, other.Seq))
}

// MarshalText makes the id a string in JSON.
func (id ID) MarshalText() ([]byte, error) {
	return []byte(id.String()), nil
}

// UnmarshalText is [ParseID].
func (id *ID) UnmarshalText(text []byte) (err error) {
	*id, err = ParseID(string(text))
	return err
}

// Payload is the content of a new entry: a [Map], [Fields], or the result of [JSON]. It needs at least one field.
type Payload interface {
	encode() ([]*pb.Field, error)
}

// Map has fields by their names. They are stored in the order of the names.
type Map map[string]string

// Field is a name and a value. Both can be any bytes.
type Field struct {
	Name  string
	Value string
}

// Fields are in their order, and can repeat a name.
type Fields []Field

// Lookup returns the value of the first field with this name, and whether there is one.
func (fields Fields) Lookup(name string) (string, bool) {
	for _, field := range fields {
		if field.Name == name {
			return field.Value, true
		}
	}
	return "", false
}

// Entry is an entry of a stream.
type Entry struct {
	ID     ID
	Fields Fields
}

// Get returns the value of the first field with this name, or "" if there is none.
func (e Entry) Get(name string) string {
	value, _ := e.Fields.Lookup(name)
	return value
}

func (m Map) encode() ([]*pb.Field, error) {
	fields := make([]*pb.Field, 0, len(m))
	for _, name := range slices.Sorted(maps.Keys(m)) {
		fields = append(fields, toField(name, m[name]))
	}
	return fields, nil
}

func (fields Fields) encode() ([]*pb.Field, error) {
	return convertAll(fields, func(field Field) *pb.Field { return toField(field.Name, field.Value) }), nil
}

func toField(name, value string) *pb.Field {
	return &pb.Field{Name: []byte(name), Value: []byte(value)}
}

func toFields(payload Payload) ([]*pb.Field, error) {
	if payload != nil {
		if fields, err := payload.encode(); err != nil || len(fields) > 0 {
			return fields, err
		}
	}
	return nil, invalid("fields", "at least one is needed")
}

// fromFields takes over the bytes of the fields instead of copying them, so nothing may change those afterwards.
func fromFields(fields []*pb.Field) Fields {
	text := func(bytes []byte) string { return unsafe.String(unsafe.SliceData(bytes), len(bytes)) }
	return convertAll(fields, func(field *pb.Field) Field { return Field{text(field.Name), text(field.Value)} })
}

func fromEntry(entry *pb.Entry) Entry {
	return Entry{fromID(entry.GetId()), fromFields(entry.GetFields())}
}

func toID(id ID) *pb.EntryId {
	return &pb.EntryId{Ms: id.Ms, Seq: id.Seq}
}

func fromID(id *pb.EntryId) ID {
	return ID{id.GetMs(), id.GetSeq()}
}

// inclusive returns no bound for no id.
func inclusive(id *pb.EntryId) *pb.IdBound {
	if id == nil {
		return nil
	}
	return &pb.IdBound{Bound: &pb.IdBound_Inclusive{Inclusive: id}}
}

func exclusive(id *pb.EntryId) *pb.IdBound {
	return &pb.IdBound{Bound: &pb.IdBound_Exclusive{Exclusive: id}}
}

func toBytes(text string) []byte {
	return []byte(text)
}

func convertAll[From, To any](items []From, convert func(From) To) []To {
	converted := make([]To, len(items))
	for i, item := range items {
		converted[i] = convert(item)
	}
	return converted
}
