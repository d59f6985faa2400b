package millstream

import (
	"math"
	"reflect"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"millstream/pb"
)

// Condition is a test of the first field with a name, for the filter of a policy.
type Condition struct {
	Field string
	// OneOf has the allowed values. If it is empty, the value must start with Prefix, so without either the field only has to exist.
	OneOf  []string
	Prefix string
}

func toCondition(condition Condition) (*pb.FieldCondition, error) {
	message := &pb.FieldCondition{Field: []byte(condition.Field), Test: &pb.FieldCondition_Exists{Exists: true}}
	switch {
	case len(condition.OneOf) > 0 && condition.Prefix != "":
		return nil, invalid("Filter", "a condition cannot have both OneOf and Prefix")
	case len(condition.OneOf) == 1:
		message.Test = &pb.FieldCondition_Equals{Equals: []byte(condition.OneOf[0])}
	case len(condition.OneOf) > 1:
		message.Test = &pb.FieldCondition_OneOf{OneOf: &pb.FieldValues{Values: convertAll(condition.OneOf, toBytes)}}
	case condition.Prefix != "":
		message.Test = &pb.FieldCondition_Prefix{Prefix: []byte(condition.Prefix)}
	}
	return message, nil
}

func fromCondition(message *pb.FieldCondition) Condition {
	condition := Condition{Field: string(message.Field), Prefix: string(message.GetPrefix())}
	if equals, ok := message.Test.(*pb.FieldCondition_Equals); ok {
		condition.OneOf = []string{string(equals.Equals)}
	}
	for _, value := range message.GetOneOf().GetValues() {
		condition.OneOf = append(condition.OneOf, string(value))
	}
	return condition
}

func fieldOf(message protoreflect.Message, member reflect.StructField) protoreflect.FieldDescriptor {
	return message.Descriptor().Fields().ByName(protoreflect.Name(member.Tag.Get("pb")))
}

// unitOf returns the unit of a field for a duration.
func unitOf(field protoreflect.FieldDescriptor) time.Duration {
	if field.Kind() == protoreflect.Uint32Kind {
		return time.Second
	}
	return time.Millisecond
}

// toMessage copies the members of a struct in generated.go that are not zero.
func toMessage(settings any, target proto.Message) error {
	value, message := reflect.ValueOf(settings), target.ProtoReflect()
	for i := range value.NumField() {
		if value.Field(i).IsZero() {
			continue
		}
		member := value.Type().Field(i)
		if err := setField(message, fieldOf(message, member), member.Name, reflect.Indirect(value.Field(i)).Interface()); err != nil {
			return err
		}
	}
	return nil
}

func setField(message protoreflect.Message, field protoreflect.FieldDescriptor, name string, value any) error {
	switch value := value.(type) {
	case time.Duration:
		// A plain number, such as 30, would be nanoseconds.
		if value%unitOf(field) != 0 {
			return invalid(name, "must be a multiple of "+unitOf(field).String())
		}
		return setField(message, field, name, int64(value/unitOf(field)))
	case int64:
		if value < 0 {
			return invalid(name, "must not be negative")
		} else if field.Kind() == protoreflect.Uint32Kind {
			message.Set(field, protoreflect.ValueOfUint32(uint32(min(value, math.MaxUint32))))
		} else {
			message.Set(field, protoreflect.ValueOfUint64(uint64(value)))
		}
	case string:
		if field.Kind() == protoreflect.BytesKind {
			message.Set(field, protoreflect.ValueOfBytes([]byte(value)))
		} else {
			message.Set(field, protoreflect.ValueOfString(value))
		}
	case bool:
		message.Set(field, protoreflect.ValueOfBool(value))
	case References:
		message.Set(field, protoreflect.ValueOfEnum(protoreflect.EnumNumber(value)))
	case ID:
		message.Set(field, protoreflect.ValueOfMessage(toID(value).ProtoReflect()))
	case []Condition:
		for _, condition := range value {
			converted, err := toCondition(condition)
			if err != nil {
				return err
			}
			message.Mutable(field).List().Append(protoreflect.ValueOfMessage(converted.ProtoReflect()))
		}
	default:
		return toMessage(value, message.Mutable(field).Message().Interface())
	}
	return nil
}

// fromMessage returns a struct in generated.go.
func fromMessage[T any](message proto.Message) (result T) {
	fill(reflect.ValueOf(&result).Elem(), message.ProtoReflect())
	return result
}

func fill(target reflect.Value, message protoreflect.Message) {
	for i := range target.NumField() {
		member, field := target.Field(i), fieldOf(message, target.Type().Field(i))
		if !message.Has(field) {
			continue
		}
		if member.Kind() == reflect.Pointer {
			member.Set(reflect.New(member.Type().Elem()))
			member = member.Elem()
		}
		switch value := message.Get(field); pointer := member.Addr().Interface().(type) {
		case *time.Duration:
			*pointer = time.Duration(value.Uint()) * unitOf(field)
		case *int64:
			*pointer = int64(value.Uint())
		case *string:
			if field.Kind() == protoreflect.BytesKind {
				*pointer = string(value.Bytes())
			} else {
				*pointer = value.String()
			}
		case *bool:
			*pointer = value.Bool()
		case *References:
			*pointer = References(value.Enum())
		case *ID:
			*pointer = fromID(value.Message().Interface().(*pb.EntryId))
		case *[]Condition:
			for j := range value.List().Len() {
				*pointer = append(*pointer, fromCondition(value.List().Get(j).Message().Interface().(*pb.FieldCondition)))
			}
		default:
			fill(member, value.Message())
		}
	}
}
