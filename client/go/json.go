package millstream

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"unicode/utf8"

	"millstream/pb"
)

// jsonFields is the field that names the fields whose values are JSON. All others are text. All our libraries share this form.
const jsonFields = "json-fields"

// The fields that the libraries and the server add to an entry. They are not properties of its value.
var reservedFields = slices.Concat(
	[]string{jsonFields, traceparent, tracestate, "schedule-name", "schedule-planned", "schedule-missed"}, deadLetterFields)

type jsonPayload struct {
	value any
	// A hash keeps the fields that a write leaves out, so there null must replace the earlier value.
	storesNull bool
}

// JSON stores a struct or a map with its types, for [Entry.Decode]. Each property is a field, so filters and ordering keys see it.
// A property that is null, such as a nil pointer, map or slice, gets no field.
func JSON(value any) Payload {
	return jsonPayload{value: value}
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
	for _, name := range reservedFields {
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
		if string(properties[name]) != "null" || payload.storesNull {
			fields = append(fields, toField(name, text))
		}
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

// Decode fills target, as [json.Unmarshal] does, with the value that [JSON] or another of our libraries has stored. Any other field is a
// string, unless the target cannot take one there: then its text is read as JSON, such as 250, true or [1,2]. The fields of schedules,
// dead letters and traces are left out. If the entry does not fit, the error is [ErrDecode].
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
		case isRepeated || slices.Contains(reservedFields, field.Name):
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
	for _, name := range names {
		if _, exists := properties[name]; !exists && !slices.Contains(reservedFields, name) {
			properties[name] = nil
		}
	}
	err := unmarshal(properties, target)
	if err == nil || errors.As(err, new(*json.InvalidUnmarshalError)) {
		return err
	}
	for name, value := range properties {
		if text, isText := value.(string); isText && asksForJSON(reflect.TypeOf(target).Elem(), name, text) {
			properties[name] = json.RawMessage(text)
		}
	}
	return unmarshal(properties, target)
}

// asksForJSON reports whether a property of a type needs a text as JSON instead of as a string. It tries both, so that all rules of
// encoding/json for names, tags and methods apply.
func asksForJSON(target reflect.Type, name, text string) bool {
	if !json.Valid([]byte(text)) {
		return false
	}
	try := func(value any) error { return unmarshal(map[string]any{name: value}, reflect.New(target).Interface()) }
	err := try(text)
	// Another error can be that of a method that misses the other properties.
	return errors.As(err, new(*json.UnmarshalTypeError)) || err != nil && try(json.RawMessage(text)) == nil
}

func unmarshal(properties map[string]any, target any) error {
	encoded, err := marshal(properties)
	if err != nil {
		return err
	}
	return json.Unmarshal(encoded, target)
}
