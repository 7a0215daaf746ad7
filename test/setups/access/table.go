//go:build kafka

package access

// A Role includes the lower ones.
type Role int

// The roles.
const (
	Anyone Role = iota
	Read
	Write
)

// The three tables list each way in. TestWaysIn fails if kcoord has another one.
var (
	ports = map[string]string{
		"listen":         "whoever the brokers admit: see test/setups/securitytest",
		"gateway.listen": "the same",
		"admin":          "see calls",
		"http":           "see routes",
		"quorum.listen":  "operators; with TLS, see TestRightsOnTheQuorumPort in test/setups/securitytest",
	}
	routes = []struct {
		pattern, example string
		needs            Role
	}{
		{"GET /livez", "/livez", Anyone},
		{"GET /readyz", "/readyz", Anyone},
		{"GET /metrics", "/metrics", Read},
		{"/debug/pprof/", "/debug/pprof/goroutine", Read},
		{"/debug/pprof/profile", "/debug/pprof/profile?seconds=1", Read},
		{"/debug/pprof/symbol", "/debug/pprof/symbol", Read},
		{"/debug/pprof/trace", "/debug/pprof/trace?seconds=0.01", Read},
		{"GET /{$}", "/", Read},
		{"GET /group", "/group?id=a", Read},
		{"GET /records", "/records?group=a", Read},
		{"GET /events", "/events", Read},
		{"GET /transactions", "/transactions", Read},
		{"GET /versions", "/versions", Read},
		{"GET /", "/page.js", Read},
	}
	calls = map[Role]string{
		Read: `Check List Watch ServerReflectionInfo DescribeNode DescribeStatus ListClients ListOldClients
			ListGroups DescribeGroups WatchGroup ListQuarantined ListOffsets PlanOffsets CheckOffsets PlanCure PlanDismissal
			ListGroupEvents ListEvents ListDeletedGroups PlanRestore PlanRestores SurveyGroups ListGroupLag ListMemberChecks PlanMoves DescribeNewNames
			DescribeQuorum ListRecords ListTransactions DescribeTransactions PlanAbort PlanCommit PlanRetirement ListInDoubt FindHanging ExplainTransaction
			ListQuarantinedTransactions ListFences ListOpenTransactions DescribeVersions PlanDowngrade`,
		Write: `DeleteGroup ApplyOffsets SaveBackup ApplyCure ApplyDismissal ApplyMoves ResumeMirror AddVoter RemoveVoter TransferLeadership
			ReloadSettings ApplyAbort ApplyCommit ApplyRetirement CommitHanging SendOffsetsToTransaction Downgrade Upgrade`,
	}
)
