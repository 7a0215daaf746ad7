package cli

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

func TestParseTopics(t *testing.T) {
	for arg, want := range map[string]string{
		"orders": "orders[]", "orders:0,1": "orders[0 1]", "orders:0-2": "orders[0 1 2]", "orders:0-1, 5": "orders[0 1 5]",
		"orders-0": "orders-0[]", "a, b": "a[]b[]", "a:2147483647": "a[2147483647]",
	} {
		topics, err := ParseTopics([]string{arg})
		got := ""
		for _, tp := range topics {
			got += fmt.Sprint(tp.GetTopic(), tp.GetPartitions())
		}
		if err != nil || got != want {
			t.Errorf("%s: got %s, %v; want %s", arg, got, err, want)
		}
	}
	for _, arg := range []string{"", "a,", "a:", ":0", "a:-1", "a:0--1", "a:2-0", "a:0-", "a:0-2147483647", "a:0,b:1", "a,b:0", "connect-*", "$TOPIC"} {
		if _, err := ParseTopics([]string{arg}); err == nil || !strings.Contains(err.Error(), strconv.Quote(arg)) {
			t.Errorf("%s: got %v, want an error that quotes it", arg, err)
		}
	}
}
