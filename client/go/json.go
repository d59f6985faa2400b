package millstream

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"millstream/pb"
)

// jsonFields is the field that names the fields whose values are JSON. All others are text. All our libraries share this form.
const jsonFields = "json-fields"

type jsonPayload struct{ value any }

// JSON stores a struct or a map with its types, for [Entry.Decode]. Each property is a field, so filters and ordering keys see it.
func JSON(value any) Payload {
	return jsonPayload{value}
}

func (payload jsonPayload) encode() ([]*pb.Field, error) {
	encoded, err := marshal(payload.value)
	if err != nil {
		return nil, invalid("fields", err.Error())
	}
	var properties map[string]json.RawMessage
	if json.Unmarshal(encoded, &properties) != nil || properties == nil {
		return nil, invalid("fields", "must be a struct or a map")
	}
	for _, name := range []string{jsonFields, "traceparent", "tracestate"} {
		if _, isUsed := properties[name]; isUsed {
			return nil, invalid("fields", "the name "+name+" is reserved")
		}
	}
	var fields []*pb.Field
	names := []string{}
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		text := string(properties[name])
		if text[0] != '"' {
			names = append(names, name)
		} else if err := json.Unmarshal(properties[name], &text); err != nil {
			return nil, invalid("fields", err.Error())
		}
		fields = append(fields, toField(name, text))
	}
	if len(names) > 0 || len(fields) == 0 {
		list, _ := marshal(names) // Strings cannot fail.
		fields = append(fields, toField(jsonFields, string(list)))
	}
	return fields, nil
}

// marshal is json.Marshal without the escapes for HTML, which the other libraries do not write.
func marshal(value any) ([]byte, error) {
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return bytes.TrimSpace(buffer.Bytes()), err
}

// Decode fills target, as [json.Unmarshal] does, with the value that [JSON] or another of our libraries has stored. The fields of other
// entries count as strings. If the entry does not fit, the error is [ErrDecode].
func (e Entry) Decode(target any) error {
	err := decode(e.Fields, target)
	var notPointer *json.InvalidUnmarshalError
	if errors.As(err, &notPointer) {
		// The mistake is not that of the entry.
		return invalid("target", err.Error())
	}
	if err != nil {
		return &Error{message: fmt.Sprintf("cannot decode entry %v: %v", e.ID, err), kind: ErrDecode, cause: err}
	}
	return nil
}

func decode(fields Fields, target any) error {
	var names []string
	if list, exists := fields.Lookup(jsonFields); exists && json.Unmarshal([]byte(list), &names) != nil {
		return errors.New(jsonFields + " is not a list of names")
	}
	slices.Sort(names)
	properties := map[string]any{}
	for _, field := range fields {
		_, isRepeated := properties[field.Name]
		_, isJSON := slices.BinarySearch(names, field.Name)
		switch {
		case isRepeated || field.Name == jsonFields || field.Name == traceparent || field.Name == tracestate:
		case !utf8.ValidString(field.Value):
			return fmt.Errorf("the field %s is not UTF-8", field.Name)
		case !isJSON:
			properties[field.Name] = field.Value
		case json.Valid([]byte(field.Value)):
			properties[field.Name] = json.RawMessage(field.Value)
		default:
			return fmt.Errorf("the field %s is not JSON", field.Name)
		}
	}
	encoded, err := marshal(properties)
	if err != nil {
		return err
	}
	return json.Unmarshal(encoded, target)
}
