package features

import "time"

// Obstacle is a reason against a downgrade.
type Obstacle struct {
	IsAtBrokers bool
	Reason      string   // a clause that states the problem; it does not list Names
	Names       []string // the affected groups or transactional ids; may be empty
	HasMore     bool     // Names is incomplete
	Remedy      string   // in whole sentences; may be empty
}

// Refusal has the details of a refused downgrade. They are kept separately, because an error in Kafka's protocol can carry only
// one line.
type Refusal struct {
	At        time.Time
	Request   string // the requested feature levels, such as transaction.version=0
	Obstacles []Obstacle
}
