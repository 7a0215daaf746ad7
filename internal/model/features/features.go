// Package features describes a change of the cluster's features on its way through kcoord.
//
// The request must reach the cluster over the client's own connection, and only the leader of a quorum can change kcoord's
// records. So the node that gets the UpdateFeatures request drives the change (package featureupdate), and calls a Guard on
// the leader (package featureguard):
//
//  1. The cluster validates the request. This also checks the client's rights.
//  2. Begin checks kcoord's records and the brokers', and stores the request.
//  3. The cluster gets the request.
//  4. Follow changes kcoord's records, or Cancel drops the request.
//
// If step 4 never happens, the leader changes its records by itself once the cluster shows the new levels.
//
// Nodes of different releases exchange these types, and the ledger stores a Request. So fields can be added, but not
// renamed.
package features

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Update is the new level of one feature. An upgrade never lowers a level, and a downgrade never raises it.
type Update struct {
	Name        string `json:"name"`
	Level       int16  `json:"level"`
	IsDowngrade bool   `json:"downgrade,omitempty"`
}

// Request is an UpdateFeatures request that the cluster has validated.
type Request struct {
	Updates  []Update `json:"updates"`
	IsUnsafe bool     `json:"unsafe,omitempty"` // its downgrades may lose data

	// Before has the cluster's earlier levels of the updated features, for the audit log. It is nil if they are unknown.
	Before map[string]int16 `json:"before,omitempty"`

	// These fields describe the client, for the audit log.
	Address   string `json:"address,omitempty"`
	ClientID  string `json:"client_id,omitempty"`
	Principal string `json:"principal,omitempty"`
}

// IsShownBy reports whether a broker's ApiVersions response, which may be nil, has the requested levels.
func (r Request) IsShownBy(versions *kmsg.ApiVersionsResponse) bool {
	return versions != nil && len(versions.FinalizedFeatures) > 0 && !slices.ContainsFunc(r.Updates, func(u Update) bool {
		return Level(versions, u.Name) != u.Level
	})
}

// Level returns the finalized level of a feature. Kafka leaves out the features at level 0.
func Level(versions *kmsg.ApiVersionsResponse, name string) int16 {
	for _, f := range versions.FinalizedFeatures {
		if f.Name == name {
			return f.MaxVersionLevel
		}
	}
	return 0
}

// Cause describes a change of the cluster's features that has made kcoord change the version of its own records. For such a
// version change, the field upgrade.Change.By holds a Cause. No command of kcoord undoes such a version change.
type Cause interface {
	// Undo says how to set the cluster's levels back, or returns "" if that is unknown.
	Undo() string
}

// Step selects what a Guard does with a request.
type Step int8

// The steps.
const (
	Check  Step = iota + 1 // like Begin, but stores nothing
	Begin                  // checks and stores the request, before the cluster gets it
	Follow                 // changes kcoord's records, after the cluster has accepted the request
	Cancel                 // drops the request, after the cluster has refused it
)

// Call asks a Guard to take one Step for a request.
type Call struct {
	Step    Step
	Request Request
	Timeout time.Duration
}

// Guard keeps the version of kcoord's records consistent with the cluster's feature levels.
type Guard interface {
	// Do takes one step. If the step is refused, Do returns the reason in whole sentences. It fails if the leader cannot be
	// asked.
	Do(ctx context.Context, c Call) (refusal string, err error)
}
