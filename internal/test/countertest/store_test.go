//go:build unix

package countertest

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"sync"
	"testing"
)

// owner identifies one call of the function of a shard.
type owner struct {
	Epoch uint64

	// The store decides without these.
	PID   int
	Began int64 // on the clock of this host
}

// write is a request to the store. It replaces the counts that it has.
type write struct {
	Shard  int
	Owner  owner
	Counts map[string]int
}

// row is what the store has for a shard, and its answer to a write.
type row struct {
	owner  // of the latest write that was accepted
	Counts map[string]int
}

func (w write) send(url string) (result row, err error) {
	body, err := json.Marshal(w)
	if err != nil {
		return result, err
	}
	response, err := http.Post(url, "application/json", bytes.NewReader(body))
	if err != nil {
		return result, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&result)
	return result, err
}

// store is a database that refuses writes with a lower epoch than it knows. The
// test fails if that lets a former owner write.
type store struct {
	t *testing.T

	mu      sync.Mutex
	rows    [numShards]row
	owners  int // that have written
	refused int
}

func (s *store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request write
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		return // the member was killed
	}
	json.NewEncoder(w).Encode(s.apply(request))
}

func (s *store) apply(w write) row {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.rows[w.Shard]
	if w.Owner.Epoch < r.Epoch {
		s.refused++
		return row{owner: r.owner}
	}
	if w.Owner != r.owner {
		s.owners++
		if w.Owner.Began < r.Began || w.Owner.Epoch == r.Epoch {
			s.t.Errorf("shard %d: the store accepts %+v after %+v", w.Shard, w.Owner, r.owner)
		}
	}
	counts := make(map[string]int)
	maps.Copy(counts, r.Counts)
	maps.Copy(counts, w.Counts)
	*r = row{w.Owner, counts}
	return *r
}
