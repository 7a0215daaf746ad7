//go:build linux

package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// kind says how to store, list and expire groups or transactional ids.
type kind struct {
	plural              string
	create, write, read groupRequest

	command, listRequest string
	list                 func(rig.Address) (lines string, err error) // sends the listRequest
	hasLag               bool

	shortRetention rig.Settings // a retention of one minute, with frequent checks
	expiredMetric  string
}

// listAt retries while the server loads.
func (k kind) listAt(s *server) (lines string, err error) {
	err = retry(func() error {
		lines, err = k.list(s.address)
		return err
	})
	return lines, err
}

var groupKind = kind{
	plural: "groups",
	create: (*offsetClient).commit, write: (*offsetClient).commit, read: (*offsetClient).fetch,
	command: "groups", listRequest: "ListGroups", hasLag: true,
	list: func(a rig.Address) (string, error) {
		resp, err := rig.Ask[*kmsg.ListGroupsResponse](a, &kmsg.ListGroupsRequest{Version: 5})
		var lines strings.Builder
		for _, g := range resp.Groups {
			fmt.Fprintln(&lines, g.Group)
		}
		return lines.String(), cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	},
	shortRetention: rig.Settings{"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "100"},
	expiredMetric:  `kcoord_group_removed_groups_total{reason="expired"}`,
}

var idKind = kind{
	plural: "transactional ids",
	create: func(c *offsetClient, g *group) error {
		if err := c.initProducer(g); err != nil {
			return err
		}
		return c.transaction(g)()
	},
	write: (*offsetClient).initProducer, read: (*offsetClient).describeProducer,
	command: "txns", listRequest: "ListTransactions",
	list: func(a rig.Address) (string, error) {
		resp, err := rig.Ask[*kmsg.ListTransactionsResponse](a, &kmsg.ListTransactionsRequest{})
		var lines strings.Builder
		for _, t := range resp.TransactionStates {
			fmt.Fprintln(&lines, t.TransactionalID)
		}
		return lines.String(), cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	},
	shortRetention: rig.Settings{"transactional.id.expiration.ms": "60000", "transaction.remove.expired.transaction.cleanup.interval.ms": "100"},
	expiredMetric:  "kcoord_transactions_expired_ids_total",
}
