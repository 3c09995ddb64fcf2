// Words replicates a set of words with a Delegate and a memberlist.Outbox. Run it in
// two terminals, and type words:
//
//	go run ./examples/words -name a -bind 127.0.0.1            127.0.0.1:7946 127.0.0.1:7947
//	go run ./examples/words -name b -bind 127.0.0.1 -port 7947 127.0.0.1:7946 127.0.0.1:7947
//
// The arguments are seeds: the addresses of a few members, the same for all.
package main

import (
	"bufio"
	"bytes"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
)

// set is one replica of the words. It implements memberlist.Delegate.
type set struct {
	words  sync.Map
	outbox memberlist.Outbox
}

// add stores a word, and reports whether it is new.
func (s *set) add(word string) bool {
	_, known := s.words.LoadOrStore(word, true)
	if !known {
		fmt.Printf("added %q\n", word)
	}
	return !known
}

// write stores a local word, and sends it to all members.
func (s *set) write(word string) error {
	s.add(word)
	return s.outbox.Put(word, []byte(word))
}

// NotifyMsg forwards what was new. Values that can change also need versions.
func (s *set) NotifyMsg(word []byte) {
	if s.add(string(word)) {
		s.outbox.Forward(string(word), word)
	}
}

func (s *set) MergeRemoteState(state []byte, join bool) {
	for word := range bytes.FieldsSeq(state) {
		s.NotifyMsg(word)
	}
}

func (s *set) LocalState(join bool) (state []byte) {
	for word := range s.words.Range {
		state = fmt.Appendln(state, word)
	}
	return state
}

func (s *set) NodeMeta(int) []byte             { return nil }
func (s *set) GetBroadcasts(int, int) [][]byte { return nil }

func main() {
	conf := memberlist.DefaultLANConfig()
	flag.StringVar(&conf.Name, "name", conf.Name, "unique name of this member")
	flag.StringVar(&conf.BindAddr, "bind", conf.BindAddr, "IP address to listen on")
	flag.IntVar(&conf.BindPort, "port", conf.BindPort, "port for UDP and TCP")
	flag.Parse()

	s := new(set)
	conf.Label, conf.Delegate, conf.Outbox = "words", s, &s.outbox
	list, err := memberlist.Create(conf)
	if err != nil {
		log.Fatal(err)
	}
	defer list.Shutdown()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	go discover.Run(ctx, list, discover.Static(flag.Args()...)) // joins in the background, with retries
	fmt.Println("waiting for the seeds")
	words := make(chan string)
	if list.WaitReady(ctx) == nil { // until it has the words, or finds no cluster
		fmt.Println("ready: type some words")
		go readWords(words, stop)
	}
	for ctx.Err() == nil { // until Ctrl-D, Ctrl-C or SIGTERM
		select {
		case word := <-words:
			if err := s.write(word); err != nil {
				log.Print(err)
			}
		case <-ctx.Done():
		}
	}
	if err := list.Leave(5 * time.Second); err != nil { // ErrUnsaved: the last words may be lost
		log.Fatal(err)
	}
}

// readWords sends the words of the standard input, and then calls done.
func readWords(words chan<- string, done func()) {
	defer done()
	input := bufio.NewScanner(os.Stdin)
	input.Split(bufio.ScanWords)
	for input.Scan() {
		words <- input.Text()
	}
	if err := input.Err(); err != nil {
		log.Print(err)
	}
}
