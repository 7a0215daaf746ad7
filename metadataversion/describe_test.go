package metadataversion

import (
	"bytes"
	"testing"
)

func TestDescribeTombstone(t *testing.T) {
	for log, key := range map[Log]string{GroupLog: "\x00\x02\x00\x01g", TransactionsLog: "\x00\x00\x00\x01g"} {
		if _, k, v := Describe(log, []byte(key), nil); !bytes.HasSuffix(k, []byte(`:"g"}`)) || string(v) != `""` {
			t.Errorf("%s: got the key %s and the value %s", log, k, v)
		}
	}
}
