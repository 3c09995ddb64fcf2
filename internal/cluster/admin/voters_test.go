package admin

import (
	"strings"
	"testing"
)

func TestRestartNeedsReadyMajorityOfOthers(t *testing.T) {
	for states, want := range map[string]string{ // of a, b and so on: + is ready, and 0 has not opened the KV
		"+": "", "++": "", "+++": "abc", "++-": "c", "+--": "", "++++": "abcd", "+++-": "d", "++++-": "abcde", "+++--": "de",
		"-00": "bc", "++0": "c",
	} {
		var k KVVoters
		for i, state := range strings.Split(states, "") {
			k.Voters = append(k.Voters, Voter{string(rune('a' + i)), strings.NewReplacer("+", Ready, "0", NotOpen).Replace(state), strings.Split("abcde", "")})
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
