// Package oldbrokers follows the page of each set-up with ZooKeeper: with the oldest Kafka of docs/start/plan.md, and with the last
// one that has ZooKeeper. A group and an exactly-once application move in and out, and a broker restarts in between.
//
//	go test -tags kafka,full -timeout 30m ./test/setups/oldbrokers
package oldbrokers
