package admin

import (
	"strings"
	"testing"
)

func TestRestartNeedsReadyMajorityOfOthers(t *testing.T) {
	for states, want := range map[string]string{ // of a, b and so on: + is ready
		"+": "", "++": "", "+++": "abc", "++-": "c", "+--": "", "++++": "abcd", "+++-": "d", "++++-": "abcde", "+++--": "de",
	} {
		var k KVVoters
		for i, state := range strings.Split(states, "") {
			k.Voters = append(k.Voters, Voter{string(rune('a' + i)), strings.Replace(state, "+", Ready, 1), strings.Split("abcde", "")})
		}
		got := ""
		for _, v := range k.Voters {
			if k.RestartObstacle(v.Name) == "" {
				got += v.Name
			}
		}
		if got != want {
			t.Errorf("with %s, %q may be restarted, want %q", states, got, want)
		}
	}
}
