package status

import (
	"strings"
	"testing"
)

func TestWindowsCheckout(t *testing.T) {
	withCRLF := strings.NewReplacer("\r\n", "\r\n", "\n", "\r\n").Replace
	document, policy := assemble(withCRLF(pageHTML), withCRLF(pageCSS), withCRLF(tagsJS+pageJS))
	if wantDocument, wantPolicy := page(); document != wantDocument || policy != wantPolicy || strings.Contains(document, "\r") {
		t.Error("the page or its policy depends on the line ends of its files")
	}
}
