package millstream

import (
	"encoding/json"
	"errors"
	"math/big"
	"math/rand"
	"reflect"
	"slices"
	"testing"
	"testing/quick"
)

func TestGeneratedValuesSurviveAsJSON(t *testing.T) {
	type part struct {
		Name  *string
		Sizes []float64
	}
	type order struct {
		Text, Tricky string
		Note         *string `json:"note"`
		Cents        int64
		Serial       uint64 `json:",string"`
		Paid         *bool
		Bytes        []byte
		Parts        []part
		Counts       map[string]int32
		Any          any
	}
	tricky := []string{"", "null", "250", "true", "[1]", `{"a":1}`, `"quoted"`, "<&>\r\n\x00"}
	random := rand.New(rand.NewSource(1))
	for range 500 {
		var want, got order
		for i, value := 0, reflect.ValueOf(&want).Elem(); i < value.NumField(); i++ {
			if member := value.Field(i); member.Kind() != reflect.Interface && random.Intn(3) > 0 {
				generated, _ := quick.Value(member.Type(), random)
				member.Set(generated)
			}
		}
		want.Tricky = tricky[random.Intn(len(tricky))]
		want.Any = []any{nil, want.Tricky, 2.5, []any{nil}}[random.Intn(4)]
		// Null must replace what the target had.
		got.Note, got.Any = new(string), "earlier"
		if err := NewDelivery(JSON(want)).Decode(&got); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v became %+v: %v", want, got, err)
		}
	}
}

func TestNullHasNoFieldExceptInAHash(t *testing.T) {
	value := JSON(map[string]any{"list": []int(nil), "note": (*string)(nil), "text": "null"})
	want := Fields{{"text", "null"}, {jsonFields, `["list","note"]`}}
	if got := NewDelivery(value).Fields; !slices.Equal(got, want) {
		t.Errorf("the entry has %v", got)
	}
	withNull := slices.Concat(Fields{{"list", "null"}, {"note", "null"}}, want)
	if batch := NewBatch().SetHashFields("view", value); !batch.Equal(NewBatch().SetHashFields("view", withNull)) {
		t.Errorf("the hash gets %v", batch)
	}
	for _, fields := range []Fields{want, withNull} {
		var got map[string]any
		if err := NewDelivery(fields).Decode(&got); !reflect.DeepEqual(got, map[string]any{"list": nil, "note": nil, "text": "null"}) {
			t.Errorf("%v became %v: %v", fields, got, err)
		}
	}
}

func TestTheFieldsOfTheServerAreNoProperties(t *testing.T) {
	for _, name := range []string{"schedule-name", "schedule-planned", "schedule-missed", "dead-letter-id", "dead-letter-reason"} {
		var got map[string]string
		if err := NewDelivery(Map{"n": "1", name: "x"}).Decode(&got); !reflect.DeepEqual(got, map[string]string{"n": "1"}) {
			t.Errorf("the value is %v: %v", got, err)
		}
		if _, err := toFields(JSON(map[string]string{name: "mine"})); !errors.Is(err, ErrInvalidArgument) {
			t.Errorf("the property %s: %v", name, err)
		}
	}
}

func TestTheTargetDecidesHowTheTextOfARedisClientIsRead(t *testing.T) {
	type Embedded struct{ Paid bool }
	type order struct {
		Embedded
		Cents  int `json:"total"`
		Serial int `json:",string"`
		Items  []struct{ SKU string }
		Extra  *map[string]int
		Large  *big.Int
		Exact  json.Number
		Text   string
		Any    any
	}
	var got order
	err := NewDelivery(Map{
		"paid": "true", "total": "250", "serial": "7", "items": `[{"sku":"tea"}]`, "extra": `{"a":1}`, "large": "5", "exact": "0.10",
		"text": "[1, 2]", "any": "3",
	}).Decode(&got)
	want := order{Embedded{true}, 250, 7, []struct{ SKU string }{{"tea"}}, &map[string]int{"a": 1}, big.NewInt(5), "0.10", "[1, 2]", "3"}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the value is %+v: %v", got, err)
	}
	for _, fields := range []Map{{"total": "many"}, {"total": "2.5"}, {"total": ""}, {"items": "[{"}, {"paid": "1"}} {
		if err := NewDelivery(fields).Decode(&order{}); !errors.Is(err, ErrDecode) {
			t.Errorf("%v: %v", fields, err)
		}
	}
	if err := NewDelivery(Map{"total": "250"}).Decode(nil); !errors.Is(err, ErrInvalidArgument) {
		t.Errorf("without a target: %v", err)
	}
}
