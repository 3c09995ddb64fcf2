package composetest

import (
	"crypto/rand"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/textfile"
)

// Two encryption keys, in base64.
const (
	rightKey = "cmlnaHQgcmlnaHQgcmlnaHQgcmlnaHQgcmlnaHQgISE="
	wrongKey = "d3Jvbmcgd3Jvbmcgd3Jvbmcgd3Jvbmcgd3JvbmcgISE="
)

// member is a service of compose.yaml, with its published addresses.
type member struct{ name, api, page string }

var members = []member{
	{"a", "127.0.0.1:8080", "127.0.0.1:8081"},
	{"b", "127.0.0.1:8082", "127.0.0.1:8083"},
	{"c", "127.0.0.1:8084", "127.0.0.1:8085"},
}

// commands are the indented blocks in the comments of compose.yaml.
type commands struct{ startService, startDelegate, upgrade, diagnose, remove string }

func readCommands(t *testing.T) commands {
	t.Helper()
	file, err := textfile.Read(root + "/examples/service/compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile(`(?m)(^#   .*\n)+`).FindAllString(string(file), -1)
	if len(blocks) != 5 {
		t.Fatalf("the test follows 5 blocks of commands, but compose.yaml has these: %q", blocks)
	}
	for i, block := range blocks {
		blocks[i] = strings.TrimSpace(strings.ReplaceAll(block, "#   ", ""))
	}
	return commands{blocks[0], blocks[1], blocks[2], blocks[3], blocks[4]}
}

// program is a program of the Dockerfile.
type program struct {
	name   string
	start  string // commands, of which the last is a request
	answer string // to that request
	// wantData checks that the members have the data of earlier calls, and that
	// they share new data.
	wantData func(*project, []member)
}

func TestPrintedCommands(t *testing.T) {
	printed := readCommands(t)
	if os.Getenv("MEMBERLIST_DOCKER_TESTS") != "1" {
		t.Skip("set MEMBERLIST_DOCKER_TESTS=1 to use your Docker engine")
	}
	for _, prog := range []program{
		{"service", printed.startService, "apple, read at", wantSharedCache},
		{"delegate", printed.startDelegate, "blue", new(store).wantKept},
	} {
		t.Run(prog.name, func(t *testing.T) {
			p := newProject(t)
			start(p, prog)
			upgradeWithWrongKey(p, prog, printed)
			upgrade(p, prog, printed)
			p.must(printed.remove)
			if left := p.must("docker compose ps --all --quiet"); left != "" {
				t.Errorf("containers remain: %s", left)
			}
		})
	}
}

func start(p *project, prog program) {
	p.setKey(rightKey)
	setup, request, _ := strings.CutLast(prog.start, "\n")
	p.must(setup)
	p.wantReady(members)
	p.await("the printed request gets "+prog.answer, func() bool {
		return strings.HasPrefix(p.must(request), prog.answer)
	})
	for line := range strings.Lines(p.must("docker compose ps --quiet | xargs -n 1 docker port")) {
		if !strings.Contains(line, "-> 127.0.0.1:") {
			p.t.Errorf("a port is open to the network: %s", line)
		}
	}
	prog.wantData(p, members)
}

// upgradeWithWrongKey checks that the upgrade stops at the first member.
func upgradeWithWrongKey(p *project, prog program, printed commands) {
	const processes = "docker inspect --format '{{.Id}} {{.State.StartedAt}}' $(docker compose ps --quiet b c) | sort"
	before := p.must(processes)
	p.setKey(wrongKey)
	if _, err := p.run(printed.upgrade); err == nil {
		p.t.Fatal("the upgrade with a wrong key has succeeded")
	}
	if p.must(processes) != before {
		p.t.Fatal("the upgrade with a wrong key has stopped b or c")
	}
	out, err := p.run(printed.diagnose + " 2>&1")
	if err == nil || !regexp.MustCompile(`not ready: .*key`).MatchString(out) {
		p.t.Errorf("a does not name the encryption key as the reason: %q, %v", out, err)
	}
	p.wantReady(members[1:])
	prog.wantData(p, members[1:])
}

// upgrade corrects the key, and replaces all members by a changed program.
func upgrade(p *project, prog program, printed commands) {
	const greeting = "this is the new version"
	p.setKey(rightKey)
	p.appendTo("../"+prog.name+"/main.go", fmt.Sprintf("func init() { println(%q) }", greeting))
	p.must(printed.upgrade)
	p.wantReady(members)
	prog.wantData(p, members)
	for _, m := range members {
		if !strings.Contains(p.must("docker compose logs "+m.name+" 2>&1"), greeting) {
			p.t.Errorf("%s runs the old version", m.name)
		}
	}
}

// wantSharedCache checks that the members of examples/service answer from one
// cache. Each value has the second in which it was loaded, and five loads take
// longer than a second. The keys are new, because cached values expire, and
// are lost with their owner.
func wantSharedCache(p *project, serving []member) {
	p.await("all members answer with the same values", func() bool {
		prefix, answers := rand.Text(), make(map[string]bool)
		for _, m := range serving {
			answers[p.must(fmt.Sprintf("curl -fsS --fail-early '%s/items/%s[1-5]'", m.api, prefix))] = true
		}
		return len(answers) == 1
	})
}

// store has the keys that were written to examples/delegate. Each is its own
// value.
type store struct{ keys []string }

// wantKept writes through each member, and checks that each has all keys so far.
func (s *store) wantKept(p *project, serving []member) {
	for _, m := range serving {
		key := fmt.Sprint("key-", len(s.keys))
		p.must(fmt.Sprintf("curl -fsS -X PUT -d %s %s/kv/%s", key, m.api, key))
		s.keys = append(s.keys, key)
	}
	for _, m := range serving {
		p.await(m.name+" has all keys", func() bool {
			values := p.must(fmt.Sprintf("curl -sS '%s/kv/{%s}'", m.api, strings.Join(s.keys, ",")))
			return values == strings.Join(s.keys, "")
		})
	}
}
