package txn_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// TestAnswerOnceToTheLargestRequest uses as many topics as a request can contain, all different or all the same. A
// quadratic algorithm would exceed the time limit of the tests. Without SLOW_TESTS, it uses a tenth of the topics, which
// checks only the answers.
func TestAnswerOnceToTheLargestRequest(t *testing.T) {
	most := slow.Pick(100_000, 1_000_000)
	for name, topic := range map[string]func(int) string{
		"different": func(i int) string { return fmt.Sprint("topic-", i) },
		"the same":  func(int) string { return "topic" },
	} {
		t.Run(name, func(t *testing.T) {
			r := kmsg.NewAddPartitionsToTxnRequestTransaction()
			for i := range most {
				r.Topics = append(r.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: topic(i), Partitions: []int32{int32(i)}})
			}
			n := 0
			txn.AnswerOnce(&r, func(string, int32) int16 { n++; return 0 })
			if n != most {
				t.Errorf("%d partitions", n)
			}
		})
	}
}
