package status

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"strings"
	"sync"
)

// The parts of the page. It is served as a single document, so that it works at
// any path.
var (
	//go:embed page.html
	pageHTML string
	//go:embed page.css
	pageCSS string
	//go:embed tags.js
	tagsJS string
	//go:embed page.js
	pageJS string
)

// page returns the document, and a Content-Security-Policy that allows only its
// script and style, images in data URLs, and requests to the same origin.
var page = sync.OnceValues(func() (document, policy string) { return assemble(pageHTML, pageCSS, tagsJS+pageJS) })

// assemble implements page. Git for Windows checks files out with CR LF. A browser
// reads that as LF before it computes the hashes for the policy (HTML Standard,
// "Preprocessing the input stream").
func assemble(html, style, script string) (document, policy string) {
	withLF := strings.NewReplacer("\r\n", "\n").Replace
	style, script = withLF(style), withLF(script)
	document = strings.NewReplacer("<style>", "<style>"+style, "<script>", "<script>"+script).Replace(withLF(html))
	return document, "default-src 'none'; connect-src 'self'; img-src data:; script-src " + hashSource(script) +
		"; style-src " + hashSource(style) + "; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
}

// hashSource returns the hash-source of Content Security Policy Level 3 for a
// text.
func hashSource(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}
