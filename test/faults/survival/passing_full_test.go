//go:build kafka && full

package survival

import "testing"

// TestNamesOfTheBroker kills each gateway in turn. One of them has the port of the broker that coordinates the applications. They
// must find that broker's new address while the gateway stays down.
func TestNamesOfTheBroker(t *testing.T) {
	s := startWorkload(t, passingGateways, 1, "^(java|librdkafka|franz-go|sarama|aiokafka|kafka-go|kafka-python|renamed-librdkafka)")
	for _, n := range s.Kcoord.Nodes {
		for name, r := range s.observe(n.Kill) {
			t.Logf("without %s, %s: %s", n, name, r)
			if r.fate != survived {
				t.Errorf("without %s, %s has %s:\n%s", n, name, r, r.log)
			}
		}
		s.repair()
	}
	s.checkOutputs()
}
