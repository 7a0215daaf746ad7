package clustertest

import "testing"

// TestAnswers runs the table against the fake. Package test/setups/kafkatest runs it against Kafka.
func TestAnswers(t *testing.T) { CheckAnswers(t, Sample()) }
