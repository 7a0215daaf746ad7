package leader

import (
	"fmt"
	"net"
	"testing"
	"testing/synctest"
)

func TestNamesOfChangedTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		changes := make(chan string, 2)
		near, far := net.Pipe()
		go Term{
			TopicsChanged:       func(deleted bool) { changes <- fmt.Sprint("all ", deleted) },
			TopicsChangedByName: func(names []string, deleted bool) { changes <- fmt.Sprint(names, deleted) },
		}.Serve(t.Context(), far)
		s, err := Open(t.Context(), near)
		if err != nil {
			t.Fatal(err)
		}
		s.TopicsChangedByName([]string{"a"}, true)
		s.TopicsChanged(true)
		if got := <-changes + ", " + <-changes; got != "[a] true, all true" {
			t.Error(got)
		}
	})
}
