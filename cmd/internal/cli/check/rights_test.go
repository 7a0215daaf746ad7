package check

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/net/ssl"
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

func TestRightsCommands(t *testing.T) {
	const begin = "kafka-acls.sh --command-config 'my file' --add --allow-principal 'User:CN=a b' "
	want := []string{
		begin + "--topic '*' --operation Read --operation DescribeConfigs",
		begin + "--group '*' --operation Read --operation Delete --operation DescribeConfigs",
		begin + "--transactional-id '*' --operation Write",
		begin + "--cluster --operation ClusterAction --operation IdempotentWrite --operation Describe --operation DescribeConfigs",
	}
	flags := []string{"--command-config", "my file"}
	if got := RightsCommands("User:CN=a b", false, flags); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
	if got := RightsCommands("User:CN=a b", true, flags); got[0] != strings.Replace(want[0], "--add", "--remove --force", 1) {
		t.Errorf("got %q", got)
	}
}

// The manual explains the same list.
func TestManualHasEachRight(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/operate/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "## Grant its rights")
	for _, r := range accountRights {
		if !regexp.MustCompile(`(?m)^\| (\w+ and )?` + r.operation + `( and \w+)? on ` + r.on.name + ` \|`).MatchString(table) {
			t.Errorf("the table lacks %s on %s", r.operation, r.on.name)
		}
	}
}
