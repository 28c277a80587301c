package exactjson

import (
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

type streamed struct{ text string }

func (s streamed) MarshalJSONTo(to *jsontext.Encoder) error { return jsonv2.MarshalEncode(to, s.text) }

func (s *streamed) UnmarshalJSONFrom(from *jsontext.Decoder) error {
	return jsonv2.UnmarshalDecode(from, &s.text)
}

type Appended struct{ text string }

func (a Appended) AppendText(to []byte) ([]byte, error) { return append(to, a.text...), nil }

func TestMarshalKnowsEveryMarshalMethod(t *testing.T) {
	type labelled struct {
		Appended
		Label string
	}
	for want, value := range map[string]any{
		"[\"a\",\"b\",\"\ufffd\"]":      []any{streamed{"a"}, Appended{"b"}, "\ufffd"},
		"field [0]: is not valid UTF-8": []Appended{{"\xff"}},
		"field Label: would be dropped": labelled{Appended{"a"}, "lost"},
	} {
		if data, err := Marshal(value); !strings.Contains(fmt.Sprint(string(data), err), want) {
			t.Errorf("got %s and %v, want %s", data, err, want)
		}
	}
	if err := CheckDecodable(reflect.TypeFor[streamed]()); err != nil {
		t.Error(err)
	}
	if CheckDecodable(reflect.TypeFor[Appended]()) == nil {
		t.Error("accepted a type without an unmarshal method")
	}
}

func TestUnmarshalNamesTheElementWithTheWrongType(t *testing.T) {
	var into struct{ List []struct{ N int } }
	err := Unmarshal([]byte(`{"List": [{"N": 1}, {"N": "2"}]}`), &into)
	if !strings.HasPrefix(fmt.Sprint(err), "field List[1].N: ") {
		t.Errorf("got %v", err)
	}
}

func TestUnknownFieldsAreThoseThatDecodingDrops(t *testing.T) {
	type inner struct{ A int }
	type closed struct {
		Inner inner `json:",embed"`
		Exact int   `json:"exact,case:strict"`
	}
	type open struct {
		Rest map[string]inner `json:",embed"`
	}
	type raw struct {
		Rest jsontext.Value `json:",embed"`
	}
	for _, test := range []struct {
		of       reflect.Type
		document string
		want     []string
	}{
		{reflect.TypeFor[closed](), `{"a": 1, "exact": 1}`, nil},
		{reflect.TypeFor[closed](), `{"Inner": {}, "EXACT": 1}`, []string{"Inner", "EXACT"}},
		{reflect.TypeFor[open](), `{"secret": {"A": 1, "B": 2}, "Rest": {"A": 1}}`, []string{"Rest.B"}},
		{reflect.TypeFor[raw](), `{"any": {"B": 2}}`, nil},
	} {
		if got := UnknownFields([]byte(test.document), test.of); !slices.Equal(got, test.want) {
			t.Errorf("%v with %s: got %q, want %q", test.of, test.document, got, test.want)
		}
	}
}
