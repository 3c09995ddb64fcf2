package status

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"
)

// Section is a table with data of the application on the page.
type Section struct {
	Name string

	// Rows returns the rows of the table: a slice with a struct or map for each
	// row, or a single map with a row for each key. The result is encoded as
	// JSON. Rows is called whenever the page is updated, and must be safe for
	// concurrent use. If Rows is nil, the table is empty. If Rows panics or
	// takes more than a second, the page shows that instead of the table.
	Rows func() any
}

// sectionTimeout is how long the page waits for Section.Rows. A function that
// hangs must not keep a person from seeing the rest.
const sectionTimeout = time.Second

// sectionRows is the current content of a Section.
type sectionRows struct {
	Name  string          `json:"name"`
	Rows  json.RawMessage `json:"rows"`
	Error string          `json:"error,omitempty"` // why there are no rows
}

// sections calls the functions of the application. It calls each one only once
// at a time, because a blocked call may never return.
type sections struct {
	list []Section

	mu    sync.Mutex      // guards calls
	calls []chan struct{} // of each section: closed when the latest call has returned
	rows  []sectionRows   // results of these calls
}

func newSections(list []Section) *sections {
	return &sections{list: list, calls: make([]chan struct{}, len(list)), rows: make([]sectionRows, len(list))}
}

// current returns the content of all sections.
func (s *sections) current() []sectionRows {
	calls := make([]chan struct{}, len(s.list))
	for i := range s.list {
		calls[i] = s.call(i)
	}
	all := make([]sectionRows, len(s.list))
	timeout := time.NewTimer(sectionTimeout)
	defer timeout.Stop()
	late := false
	for i, done := range calls {
		if !late {
			select {
			case <-done:
			case <-timeout.C:
				late = true
			}
		}
		all[i] = s.result(i, done)
	}
	return all
}

// call starts to call the function of a section, unless an earlier call has not
// returned yet. The result is closed when the call has returned.
func (s *sections) call(i int) (done chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if running := s.calls[i]; running != nil {
		return running
	}
	done = make(chan struct{})
	s.calls[i] = done
	go func() {
		rows := s.list[i].read()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.rows[i], s.calls[i] = rows, nil
		close(done)
	}()
	return done
}

// result returns the result of a call, or an error if it has not returned.
func (s *sections) result(i int, done chan struct{}) sectionRows {
	select {
	case <-done:
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.rows[i]
	default:
		return sectionRows{Name: s.list[i].Name, Error: "the program has not returned these rows within " + sectionTimeout.String()}
	}
}

// read calls the function of the section and encodes the result.
func (s *Section) read() (result sectionRows) {
	result.Name = s.Name
	defer func() {
		if p := recover(); p != nil {
			result.Rows, result.Error = nil, fmt.Sprintf("the program panicked while it returned these rows: %v", p)
		}
	}()
	if s.Rows == nil {
		return result
	}
	rows := s.Rows()
	text, err := json.Marshal(rows)
	if err != nil {
		text, err = json.Marshal(encodable(reflect.ValueOf(rows), maxDepth))
	}
	if err != nil {
		result.Error = err.Error()
		return result
	}
	if !strings.ContainsRune("[{n", rune(text[0])) { // neither a list, an object nor null
		result.Error = fmt.Sprintf("the program returned a %T instead of rows: return a slice or a map", rows)
		return result
	}
	result.Rows = text
	return result
}

// maxDepth is the number of levels at which encodable replaces values. It is
// limited because pointers may form a cycle. Rows that people read are far less
// deep.
const maxDepth = 8

// encodable returns a value that JSON can represent. It replaces the parts of v
// that JSON cannot represent, such as NaN, with text.
func encodable(v reflect.Value, depth int) any {
	if !v.IsValid() {
		return nil
	}
	text, err := json.Marshal(v.Interface())
	if err == nil {
		return json.RawMessage(text)
	}
	if depth == 0 {
		return err.Error()
	}
	switch v.Kind() {
	case reflect.Float32, reflect.Float64:
		return fmt.Sprint(v.Float()) // NaN, +Inf or -Inf
	case reflect.Pointer, reflect.Interface:
		return encodable(v.Elem(), depth-1)
	case reflect.Slice, reflect.Array:
		list := make([]any, v.Len())
		for i := range list {
			list[i] = encodable(v.Index(i), depth-1)
		}
		return list
	case reflect.Map:
		object := make(map[string]any, v.Len())
		for key, value := range v.Seq2() {
			object[fmt.Sprint(key)] = encodable(value, depth-1)
		}
		return object
	case reflect.Struct:
		object := make(map[string]any)
		for _, field := range reflect.VisibleFields(v.Type()) {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if name == "" {
				name = field.Name
			}
			if field.IsExported() && !field.Anonymous && name != "-" {
				object[name] = encodable(v.FieldByIndex(field.Index), depth-1)
			}
		}
		return object
	}
	return err.Error()
}
