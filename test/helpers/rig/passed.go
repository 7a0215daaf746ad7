package rig

import (
	"errors"
	"fmt"
	"regexp"
	"testing"
)

var (
	passedCounts = regexp.MustCompile(`(?m)^kcoord_listener_passed_requests_total\{.*request="(\w+)".*\} [1-9].*`)
	// alwaysPassed matches the requests that may reach the broker even if kcoord owns all names.
	alwaysPassed = regexp.MustCompile(`^(ListGroups|ListTransactions|FindCoordinator)$`)
)

// ExpectNothingPassed fails the test if the broker has served a group or a transactional id since the node's latest
// start. Tests of kcoord's own coordinators would otherwise pass with the broker's responses.
func (n *Node) ExpectNothingPassed(t testing.TB) {
	t.Helper()
	if err := n.CheckNothingPassed(); err != nil {
		t.Error(err)
	}
}

// CheckNothingPassed is like ExpectNothingPassed, but returns an error.
func (n *Node) CheckNothingPassed() error {
	metrics, err := n.get("/metrics")
	for _, count := range passedCounts.FindAllStringSubmatch(metrics, -1) {
		if !alwaysPassed.MatchString(count[1]) {
			err = errors.Join(err, fmt.Errorf("%s has passed requests to the broker, so they did not test its own coordinator: %s", n, count[0]))
		}
	}
	return err
}
