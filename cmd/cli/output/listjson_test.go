package output

import (
	"encoding/json"
	"fmt"
	"testing"
)

func TestAListOfSeveralBlocksIsValidJSON(t *testing.T) {
	const count = blockBytes / 10
	list := Listing{DocumentKey: "rows"}
	for i := range count {
		list.Add(map[string]any{"name": fmt.Sprint("row-", i)}, "x")
	}
	var got map[string][]any
	if err := json.Unmarshal([]byte(printed(t, JSON, "", list)), &got); err != nil || len(got["rows"]) != count {
		t.Errorf("%d of %d rows: %v", len(got["rows"]), count, err)
	}
}
