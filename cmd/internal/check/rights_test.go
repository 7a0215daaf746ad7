package check

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/ssl"
)

func TestGrantToAnonymousSaysWhatItOpens(t *testing.T) {
	for principal, warns := range map[string]bool{ssl.Anonymous: true, "User:kcoord": false} {
		c := &checker{principal: principal, conn: &upstream.Conn{}, found: make([]Finding, 1)}
		c.addGrant(upstream.WriteMarkers.Operation, onCluster)
		if f := c.found[0]; strings.Contains(f.Text, "every client without a login act as a broker") != warns {
			t.Errorf("%s: %s", principal, f.Text)
		}
	}
}

func TestGrantWithIAMNamesTheAction(t *testing.T) {
	for _, tc := range []struct{ operation, resource, want string }{
		{"Describe", "--group '*'", "kafka-cluster:DescribeGroup in"},
		{"Read", "--group '*'", "kafka-cluster:AlterGroup and kafka-cluster:DescribeGroup"},
		{"Read", "--resource-pattern-type prefixed --topic=a", "kafka-cluster:ReadData"},
		{upstream.WriteMarkers.Operation, onCluster, "may work. That is not tested"},
		{upstream.GetProducerIDs.Operation, onCluster, "kafka-cluster:WriteDataIdempotently"},
		{"DescribeConfigs", "--group '*'", "no IAM action"},
	} {
		c := &checker{conn: &upstream.Conn{}, found: make([]Finding, 1)}
		c.config.Account.Protocol, c.config.Account.SASL.Mechanism = "SASL_SSL", "aws_msk_iam"
		c.addGrant(tc.operation, tc.resource)
		if f := c.found[0]; f.Command != "" || !strings.Contains(f.Text, tc.want) {
			t.Errorf("%+v: %+v", tc, f)
		}
	}
}
