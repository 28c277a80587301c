package exactjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

// locate returns the path of the part of a valid JSON value that causes a failure. It narrows the document to one member
// at a time; before and after are the text that encloses the value.
func locate(before string, value []byte, after string, fails func(document string) bool) string {
	const pathDepthMax = 32
	decoder := json.NewDecoder(bytes.NewReader(value))
	first, err := decoder.Token()
	opening, ok := first.(json.Delim)
	if err != nil || !ok || len(after) == pathDepthMax {
		return ""
	}
	before, after = before+opening.String(), map[json.Delim]string{'{': "}", '[': "]"}[opening]+after
	if fails(before + after) {
		return ""
	}
	for i := 0; decoder.More(); i++ {
		step, key := fmt.Sprintf("[%d]", i), ""
		if start := decoder.InputOffset(); opening == '{' {
			name, err := decoder.Token()
			if err != nil {
				break
			}
			step, key = fmt.Sprint(".", name), strings.TrimLeft(string(value[start:decoder.InputOffset()]), ", \t\r\n")+":"
		}
		var member json.RawMessage
		if decoder.Decode(&member) != nil {
			break
		}
		if fails(before + key + string(member) + after) {
			return step + locate(before+key, member, after, fails)
		}
	}
	return ""
}
