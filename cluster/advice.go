package cluster

// This file writes the command line that a problem advises.

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/memberlist/memberlist"
)

// maxCommand is the length of a command that fits into the text of a problem. A
// truncated one would have an open quote, or another name.
const maxCommand = 1200

// adviseRemoval returns the end of a sentence that tells how to remove members.
// addr is this node's address. The command comes last, and no period follows it.
func adviseRemoval(conf *memberlist.Config, addr string, names []string) string {
	command, with := "memberlist remove", ""
	if conf.Label != "" {
		command += " -label " + shellQuote(conf.Label)
	}
	if conf.EncryptionEnabled() || len(conf.SecretKey) > 0 {
		command += ` -key-file "$KEY_FILE"`
		with += ", with the path of the encryption key in KEY_FILE"
	}
	if _, isUDP := conf.Transport.(*memberlist.NetTransport); conf.Transport != nil && !isUDP {
		with += ", with -tcp or the -tls flags for tcptransport"
	}
	command += " " + shellQuote(addr)
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		command += " --"
	}
	withoutNames := command
	for _, name := range names { // the next text has those that do not fit
		if longer := command + " " + shellQuote(name); len(longer) <= maxCommand && !strings.Contains(name, "\x00") {
			command = longer
		}
	}
	if command == withoutNames {
		return "call Memberlist.ForceRemove with its name."
	}
	return fmt.Sprintf("run%s: %s", with, command)
}

// shellQuote returns a word that a POSIX shell reads as s. The word is printable,
// so logs and terminals show it unchanged.
func shellQuote(s string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:/"
	if s != "" && strings.Trim(s, plain) == "" {
		return s
	}
	isHidden := func(r rune) bool { return !unicode.IsPrint(r) || r == utf8.RuneError }
	if !strings.ContainsFunc(s, isHidden) && !strings.Contains(s, "  ") { // HTML shows only one of two spaces
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	word := "$'"
	for _, b := range []byte(s) {
		if strings.IndexByte(plain, b) >= 0 {
			word += string(b)
		} else {
			word += fmt.Sprintf(`\%03o`, b)
		}
	}
	return word + "'"
}
