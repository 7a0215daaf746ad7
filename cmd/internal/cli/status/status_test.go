package status

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/health"
)

// server has the responses of each method in protobuf's text format. The last one repeats. Invoke lists the texts that are failures.
type server struct {
	grpc.ClientConnInterface
	responses map[string]*[]string
}

func healthyServer() server {
	return server{responses: map[string]*[]string{
		"DescribeNode":     {`version: "1.0.0" upstream: "b:1" condition {setup: "sidecar" node_id: 2 brokers: [1, 2]}`},
		"DescribeQuorum":   {`leader_id: 1 voters {node_id: 1 silent_ms: -1} voters {node_id: 2}`},
		"DescribeNewNames": {``},
		"SurveyGroups":     {`attention {} totals {groups: 5 broker_groups: 2}`},
		"DescribeVersions": {`metadata_version: "4.1-IV1"`},

		"ListTransactions": {""}, "ListOpenTransactions": {""}, "ListQuarantined": {""}, "ListQuarantinedTransactions": {""},
		"ListMemberChecks": {""}, "ListOldClients": {""}, "ListInDoubt": {""},
	}}
}

func (s server) with(method string, responses ...string) server {
	s.responses[method] = &responses
	return s
}

func (s server) Invoke(ctx context.Context, method string, _, resp any, _ ...grpc.CallOption) error {
	left := s.responses[path.Base(method)]
	if left == nil && method != adminpb.Status_DescribeStatus_FullMethodName {
		panic("no response for " + method)
	}
	if left == nil {
		status, err := health.Reader{API: cli.NewAPI(s), AwaitsFindings: true}.Read(ctx)
		proto.Merge(resp.(proto.Message), status)
		return err
	}
	text := (*left)[0]
	if len(*left) > 1 {
		*left = (*left)[1:]
	}
	switch text {
	case "hang":
		<-ctx.Done()
		return grpcstatus.FromContextError(ctx.Err()).Err()
	case "unavailable":
		return grpcstatus.Error(codes.Unavailable, "the broker is gone")
	case "not gRPC":
		return grpcstatus.Error(codes.Unavailable, "error reading server preface: EOF")
	case "old":
		return grpcstatus.Error(codes.Unimplemented, "unknown service")
	}
	return prototext.Unmarshal([]byte(text), resp.(proto.Message))
}

func (s server) report(t *testing.T) (r *report) {
	synctest.Test(t, func(t *testing.T) {
		status, err := cli.NewAPI(s).DescribeStatus(t.Context(), &adminpb.DescribeStatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		r = newReport(status)
	})
	return r
}

func expect(t *testing.T, r *report, isHealthy bool, want string) {
	t.Helper()
	text := screen{isWide: true}.format(r)
	if r.Healthy != isHealthy || strings.Contains(text, "Nothing needs attention") != isHealthy || !strings.Contains(text, want) {
		t.Errorf("want healthy=%t and %q in:\n%s", isHealthy, want, text)
	}
}

func TestFailedCallIsNeverHealthy(t *testing.T) {
	expect(t, healthyServer().report(t), true, "3 at kcoord, 2 at the broker")
	for method := range healthyServer().responses {
		if method != "DescribeNode" {
			expect(t, healthyServer().with(method, "hang").report(t), false, "has not answered within")
			expect(t, healthyServer().with(method, "old").report(t), false, "unknown service")
		}
	}
}

func TestStatusShowsWhoGetsNewNames(t *testing.T) {
	r := healthyServer().with("DescribeNewNames", `new_groups_at_broker: true`).report(t)
	expect(t, r, true, "3 at kcoord, 2 at the broker, which gets new ones")
	expect(t, r, true, "0 at kcoord, 0 at the broker  ")
}

func TestLongAddressGetsItsOwnLine(t *testing.T) {
	r := healthyServer().with("DescribeNode", `version: "1.0.0" advertised: "kafka1.eu-west.example.com:9193" condition {setup: "sidecar" node_id: 2}`).report(t)
	want := "Set-up    kcoord 1.0.0, sidecar, node 2,\n          clients connect to kafka1.eu-west.example.com:9193\n"
	if got := (screen{}).format(r); !strings.HasPrefix(got, want) {
		t.Errorf("want %q at the start of:\n%s", want, got)
	}
}

func TestEachFaultShows(t *testing.T) {
	now := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli() // where fake time begins
	for _, c := range []struct{ method, response, want string }{
		{"DescribeNode", `condition {problem: "the disk is full"}`, "says: the disk is full"},
		{"DescribeNode", `condition {brokers_unknown: "down"}`, "3 at kcoord, unknown at the broker"},
		{"DescribeNode", `condition {missing_brokers: [2, 3]}`, "that are down: 2-3"},
		{"DescribeNode", `condition {sidecars {key: 4 value: "absent"} sidecars {key: 3 value: "present"}}`, "that have no sidecar: 4."},
		{"DescribeNode", `condition {sidecars {key: 4 value: "unmoved"} sidecars {key: 1 value: "not-needed"}}`, "no sidecar needed on 1"},
		{"DescribeNode", `condition {sidecars {key: 4 value: "unadvertised"}}`, "their sidecars: 4."},
		{"DescribeNode", `condition {sidecars {key: 4 value: "bypassed"}}`, "for replication: 4."},
		{"DescribeNode", `condition {sidecars {key: 4 value: "absent"} brokers_without_sidecar: 4}`, "no sidecar: 4. They need none once kcoord place-topics"},
		{"DescribeNode", `condition {path_faults {text: "Clients fail"} check_command: "kcoord check -x"}`, "- Clients fail.\n    kcoord check -x\n"},
		{"DescribeQuorum", `leading_ms: 5000 voters {node_id: 3 silent_ms: -1}`, "Node 3 does not respond"},
		{"DescribeQuorum", `leader_id: -1`, "The quorum has no leader"},
		{"DescribeQuorum", `voters {node_id: 3 silent_ms: 5000}`, "Node 3 does not respond"},
		{"DescribeQuorum", `observers {node_id: 3 warnings: "slow"}`, "Node 3: slow"},
		{"DescribeVersions", `rewrite {under_way: true problem: "full"}`, "makes no progress: full"},
		{"DescribeVersions", `cluster_features {too_low {text: "Low." command: "raise"}}`, "- Low.\n    raise\n"},
		{"SurveyGroups", `attention {} lag_pending: true`, "still computing"},
		{"SurveyGroups", `attention {worst {group {findings {kind: "not-judged"}}}} lag_pending: true`, "kcoord cannot tell whether"},
		{"SurveyGroups", `attention {} broker_pending: true`, "unknown at the broker"},
		{"SurveyGroups", `attention {} broker_unknown: "denied"`, "groups): denied"},
		{"SurveyGroups", `attention {} ends_unknown: "offline"`, "groups): offline"},
		{"SurveyGroups", `attention {count: 1 worst {group {group: "g" findings {kind: "commits-refused"}}}}`, "1 group with refused commits"},
		{"SurveyGroups", `attention {} shared_accidents {text: "Reset." command: "undo"}`, "- Reset.\n    undo\n"},
		{"SurveyGroups", `attention {} shared_accidents {dismiss_command: "dismiss"}`, "instead: kcoord groups dismiss"},
		{"ListTransactions", `broker_unknown: "denied"`, "0 at kcoord, unknown at the broker"},
		{"ListTransactions", `transactions {bypass: "open"}`, "directly at the broker"},
		{"ListTransactions", `broker_transactions {move_problem: "no"}`, "1 transactional id could not move"},
		{"ListOpenTransactions", `transactions {transactional_id: "a b" started_ms: 1}`, "kcoord txns describe 'a b'"},
		{"ListOpenTransactions", fmt.Sprintf(`transactions {started_ms: %d} transactions {state: "PrepareCommit" updated_ms: %d pending: "t-0"}`, now-30_000, now-20_000), "t-0."},
		{"ListInDoubt", `transactions {}`, "kcoord txns in-doubt"},
		{"ListInDoubt", `incomplete: "offline"`, "Unknown (transactions in doubt): offline"},
		{"ListQuarantined", `groups {}`, "kcoord groups quarantined"},
		{"ListQuarantinedTransactions", `transactions {}`, "kcoord txns quarantined"},
		{"ListMemberChecks", `checks {group: "g"}`, `without a member in group "g"`},
		{"ListMemberChecks", `incomplete: "full"`, "Unknown (refusals): full"},
		{"ListOldClients", `clients {outcome: "denied" version: 0} clients {outcome: "denied" version: 1}`, "refused 1 old client "},
	} {
		expect(t, healthyServer().with(c.method, c.response).report(t), false, c.want)
	}
}

func TestSomeThingsRaiseNoAlarm(t *testing.T) {
	expect(t, healthyServer().with("DescribeNode", `condition {not_verified: "It is not verified"}`).report(t), true, "It is not verified.")
	expect(t, healthyServer().with("DescribeQuorum", `leading_ms: 4999 voters {node_id: 3 silent_ms: -1}`).report(t), true, "node 0 leads")
}

func TestWaitsForFindings(t *testing.T) {
	const old, fresh = `attention {} lag_age_ms: 40000`, `attention {} totals {groups: 7}`
	expect(t, healthyServer().with("SurveyGroups", `lag_pending: true`, old, fresh).report(t), true, "7 at kcoord")
	expect(t, healthyServer().with("SurveyGroups", `attention {} ends_unknown: "restarts"`, fresh).report(t), true, "7 at kcoord")
	expect(t, healthyServer().with("SurveyGroups", old).report(t), true, "are 40s old")
}

func surveyOf(name, text string) string {
	worst := fmt.Sprintf(`worst {group {group: %q findings {text: %q command: "kcoord offsets undo"}}} `, name, text)
	return `totals {groups: 100000} lag_age_ms: 60000 attention {count: 100000 ` + strings.Repeat(worst, 20) + `}`
}

func TestFitsOneScreen(t *testing.T) {
	cli.AdminOf(config.Config{Admin: "a:1"}) // the commands get this address
	defer cli.AdminOf(config.Config{Admin: cli.DefaultAdmin})
	long := strings.Repeat("many words ", 150)
	for _, name := range []string{"billing", "odd\n\x1b[31m", long} {
		for _, text := range []string{"is stuck.", long} {
			for _, reason := range []string{"", long} {
				r := healthyServer().with("SurveyGroups", surveyOf(name, text)).with("ListTransactions", fmt.Sprintf("broker_unknown: %q", reason)).report(t)
				got := screen{}.format(r)
				lines := 0
				for line := range strings.Lines(got) {
					lines += 1 + (len([]rune(line))-2)/80
				}
				if lines > 22 || strings.Contains(got, "\x1b") || !strings.Contains(got, "\n- Group ") || !strings.Contains(got, "Findings in 100000 groups") {
					t.Errorf("%d lines:\n%s", lines, got)
				}
				if isCut := text == long; strings.Contains(got, "kcoord offsets undo") == isCut {
					t.Errorf("only a whole text may have its command:\n%s", got)
				}
			}
		}
	}
}

func TestJSONKeepsNames(t *testing.T) {
	for _, name := range []string{"", "123", "null", "2027-01-01", "<<", "\n\ta", "\x1b\u009b", " a: b "} {
		var out strings.Builder
		if err := cli.PrintResult(&out, "json", healthyServer().with("SurveyGroups", surveyOf(name, name)).report(t), ""); err != nil {
			t.Fatal(err)
		}
		var got struct{ Attention []struct{ Group string } }
		if err := json.Unmarshal([]byte(out.String()), &got); err != nil || got.Attention[0].Group != name {
			t.Errorf("%q: %v in %.900s", name, err, &out)
		}
	}
}
