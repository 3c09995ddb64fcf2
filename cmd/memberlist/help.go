package main

// This file prints the help, and what is wrong with the arguments.

import (
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
)

const usage = `usage: memberlist members  [flags] ADDRESS|URL
       memberlist watch    [flags] ADDRESS|URL
       memberlist explain  [flags] ADDRESS|URL MEMBER
       memberlist problems [flags] URL
       memberlist ready    [flags] URL
       memberlist ping     [flags] ADDRESS [NAME]
       memberlist maps     [flags] ADDRESS [MAP [PREFIX]]
       memberlist get      [flags] ADDRESS MAP KEY
       memberlist put      [flags] ADDRESS MAP KEY VALUE
       memberlist delete   [flags] ADDRESS MAP KEY
       memberlist remove   [flags] ADDRESS MEMBER...
       memberlist keys     [flags] ADDRESS [list | install FILE | use FILE | remove FILE | rotate FILE [MEMBER...]]
       memberlist keygen   [FILE]
       memberlist version
ADDRESS is that of a node, such as 10.0.0.7:7946. URL is that of its status page, such as 10.0.0.7:8080/debug/members/.
`

// isHelp reports whether the first argument asks for help.
func isHelp(word string) bool {
	return slices.Contains([]string{"help", "-help", "--help", "-h"}, word)
}

// printHelp prints the usage and the flags of a command, or of all commands if
// there is none with that name.
func printHelp(w io.Writer, name string, all *flag.FlagSet) {
	if _, known := commands[name]; !known {
		fmt.Fprint(w, usage)
		all.SetOutput(w)
		all.PrintDefaults()
		return
	}
	own := flag.NewFlagSet(name, flag.ContinueOnError)
	all.VisitAll(func(f *flag.Flag) {
		if hasFlag(name, f.Name) {
			own.Var(f.Value, f.Name, f.Usage)
			own.Lookup(f.Name).DefValue = f.DefValue // and not what precedes -h
		}
	})
	fmt.Fprintln(w, "usage:", synopsis(name))
	own.SetOutput(w)
	own.PrintDefaults()
}

// usageError prints what is wrong and the usage of this command alone. It returns
// errUsage.
func (r *request) usageError(reason error) error {
	_ = printLines(r.notes, fmt.Sprintf("memberlist: %v\nusage: %s\nRun 'memberlist help' for all commands and flags.", reason, synopsis(r.command)))
	return errUsage
}

// synopsis returns the line of a command in usage.
func synopsis(name string) string {
	for line := range strings.Lines(strings.TrimPrefix(usage, "usage:")) {
		if words := strings.Fields(line); words[0] == "memberlist" && words[1] == name {
			return strings.Join(words, " ")
		}
	}
	return "memberlist COMMAND [flags] [arguments]"
}
