package codec

// This file parses JSON into a tree that keeps the order and the text of each part.

import (
	"encoding/json"
	"encoding/json/jsontext"
	"strings"
)

// node is a JSON value.
type node struct {
	kind  jsontext.Kind
	text  string  // the whole value
	name  string  // if it is the member of an object
	parts []*node // an object's members, or an array's elements
}

// parseTree returns the tree of some JSON, or an empty node if that is invalid.
func parseTree(data string) *node {
	n, err := readNode(jsontext.NewDecoder(strings.NewReader(data), json.DefaultOptionsV1()), data)
	if err != nil {
		return new(node)
	}
	return n
}

// readNode reads the next value from d, whose input is data.
func readNode(d *jsontext.Decoder, data string) (n *node, err error) {
	start := d.InputOffset()
	n = &node{kind: d.PeekKind()}
	if _, err = d.ReadToken(); err == nil && n.isComposite() {
		err = n.readParts(d, data)
	}
	n.text = strings.TrimLeft(data[start:d.InputOffset()], ",: \t\r\n")
	return n, err
}

// readParts reads the rest of an object or an array.
func (n *node) readParts(d *jsontext.Decoder, data string) error {
	for d.PeekKind() != '}' && d.PeekKind() != ']' {
		name := ""
		if n.kind == '{' {
			token, err := d.ReadToken()
			if err != nil {
				return err
			}
			name = token.String()
		}
		part, err := readNode(d, data)
		if err != nil {
			return err
		}
		part.name, n.parts = name, append(n.parts, part)
	}
	_, err := d.ReadToken()
	return err
}

// byName returns an object's members. Other values, and nil, have none.
func (n *node) byName() map[string]*node {
	if n == nil || n.kind != '{' {
		return nil
	}
	members := make(map[string]*node, len(n.parts))
	for _, m := range n.parts {
		members[m.name] = m
	}
	return members
}

// isComposite reports whether n is an object or an array.
func (n *node) isComposite() bool { return n.kind == '{' || n.kind == '[' }

// edits has the JSON that replaces some nodes. "" removes a node.
type edits map[*node]string

// format returns the JSON of n after some edits.
func (n *node) format(e edits) string { return string(n.appendTo(nil, e)) }

func (n *node) appendTo(b []byte, e edits) []byte {
	if text, isEdited := e[n]; isEdited {
		return append(b, text...)
	}
	if !n.isComposite() {
		return append(b, n.text...)
	}
	b = append(b, n.text[0])
	start := len(b)
	for _, part := range n.parts {
		if text, isEdited := e[part]; isEdited && text == "" {
			continue
		}
		if len(b) > start {
			b = append(b, ',')
		}
		if n.kind == '{' {
			b, _ = jsontext.AppendQuote(b, part.name) // the decoder has made it valid UTF-8
			b = append(b, ':')
		}
		b = part.appendTo(b, e)
	}
	return append(b, n.text[len(n.text)-1])
}
