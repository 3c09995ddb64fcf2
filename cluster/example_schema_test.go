package cluster_test

import (
	"encoding/json"
	"fmt"
	"log"
	"strconv"
)

type user struct {
	ID   userID // was int
	Name string
}

type userID string

// UnmarshalJSON reads both forms. Keep it while old values exist.
func (id *userID) UnmarshalJSON(data []byte) error {
	var old int
	if json.Unmarshal(data, &old) == nil {
		*id = userID(strconv.Itoa(old))
		return nil
	}
	return json.Unmarshal(data, (*string)(id))
}

// MarshalJSON writes the old form where it can. Use only numeric IDs until the
// first deploy is complete, and delete this method in the second.
func (id userID) MarshalJSON() ([]byte, error) {
	if old, err := strconv.Atoi(string(id)); err == nil && strconv.Itoa(old) == string(id) {
		return json.Marshal(old)
	}
	return json.Marshal(string(id))
}

// In a rolling deploy, the field ID changes from an int to a string. Maps store
// a user as JSON, and the first deploy reads and keeps both forms.
func Example_changeType() {
	for _, stored := range []string{`{"ID":7}`, `{"ID":"u7"}`, `{"ID":"007"}`} {
		var u user
		if err := json.Unmarshal([]byte(stored), &u); err != nil {
			log.Fatal(err)
		}
		written, err := json.Marshal(u)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(u.ID, string(written))
	}
	// Output:
	// 7 {"ID":7,"Name":""}
	// u7 {"ID":"u7","Name":""}
	// 007 {"ID":"007","Name":""}
}
