package quorumsetup

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/storage/quorum"
)

func TestAnswersMustAgree(t *testing.T) {
	const kcoord, brokers, down = `{"inherited":{"broker.groups":""}}`, `{"inherited":{"broker.groups":".*"}}`, ""
	for want, infos := range map[string][2]string{
		"map[broker.groups:.*]":                 {down, brokers},
		"map[broker.groups:]":                   {kcoord, kcoord},
		"nodes 0 and 1 differ in broker.groups": {kcoord, brokers},
		"node 1 runs an older release":          {kcoord, `{"port":1}`},
		"node 0 runs a newer release":           {`{"inherited":{"later":"1"}}`, down},
		"answers (a: refused; b: refused)":      {down, down},
	} {
		answers, errs := make([]quorum.Answer, 2), make([]error, 2)
		for i, info := range infos {
			answers[i].Member = quorum.Member{Node: int32(i), Info: []byte(info)}
			if info == down {
				errs[i] = errors.New("refused")
			}
		}
		if got := fmt.Sprint(agree([]string{"a", "b"}, answers, errs)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
