package admin

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

// brokerIsDown matches a timeout and a refused connection. Either can come first.
var brokerIsDown = regexp.MustCompile(`"ends_unknown":"the (broker does not answer|request to the broker failed)`)

func TestListPartitionsWithoutGroup(t *testing.T) {
	t.Parallel()
	w := newHarness(t)
	const request = `{"without_group":true,"partitions":[{"topic":"orders","partitions":[0,1]},{"topic":"missing"}]}`
	const first = `{"offsets":[{"topic":"orders","offset":"-1","leader_epoch":-1,"start_offset":"2","end_offset":"10"},`
	if got := w.call("Offsets/ListOffsets", request); !strings.HasPrefix(got, first) || strings.Count(got, "topic") != 2 || strings.Contains(got, "unknown") {
		t.Error(got)
	}
	if st, _ := w.mustFail("Offsets/ListOffsets", `{"partitions":[{"topic":"orders"}]}`); st.Code() != codes.NotFound {
		t.Errorf("the group with the empty id does not exist, but got %v", st)
	}
	w.cluster.Close()
	w.apiBroker.info.Timeout = 200 * time.Millisecond
	if got := w.call("Offsets/ListOffsets", request); !brokerIsDown.MatchString(got) {
		t.Errorf("without a broker: %s", got)
	}
}

// An offset beyond the end of the log must not look like a lag of 0.
func TestListOffsets(t *testing.T) {
	t.Parallel()
	w := newHarness(t)
	w.commit("g", 0, 4)
	w.commit("g", 1, 12)
	got := w.call("Offsets/ListOffsets", `{"group":"g"}`)
	want := `{"offsets":[{"topic":"orders","offset":"4","leader_epoch":-1,"start_offset":"2","end_offset":"10","lag":"6"},` +
		`{"topic":"orders","partition":1,"offset":"12","leader_epoch":-1,"start_offset":"0","end_offset":"10","lag":"-2"}]}`
	if got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
	if got := w.call("Offsets/ListOffsets", `{"group":"g","partitions":[{"topic":"orders","partitions":[1]}]}`); strings.Count(got, "topic") != 1 {
		t.Errorf("of one partition: %s", got)
	}
	if st, _ := w.mustFail("Offsets/ListOffsets", `{"group":"none"}`); st.Code() != codes.NotFound {
		t.Errorf("no such group: %v", st)
	}
	w.cluster.Close()
	w.apiBroker.info.Timeout = 200 * time.Millisecond
	if got := w.call("Groups/DescribeGroups", `{"groups":["g"],"offsets":true}`); !brokerIsDown.MatchString(got) || !strings.Contains(got, `"offset":"12"`) {
		t.Errorf("without a broker: %s", got)
	}
	if st, _ := w.mustFail("Offsets/PlanOffsets", `{"group":"g","latest":true}`); st.Code() != codes.Unavailable {
		t.Errorf("a plan without a broker: %v", st)
	}
}

// TestDescribeUncommitted describes a group with an assigned partition that has no committed offset.
func TestDescribeUncommitted(t *testing.T) {
	w := newHarness(t)
	w.commit("g", 0, 4)
	w.join("g")
	got := w.call("Groups/DescribeGroups", `{"groups":["g"],"offsets":true}`)
	want := `"offsets":[{"topic":"orders","offset":"4","leader_epoch":-1,"start_offset":"2","end_offset":"10","lag":"6"}],` +
		`"uncommitted":[{"topic":"orders","partition":1,"offset":"-1","leader_epoch":-1,"start_offset":"0","end_offset":"10"}]`
	if !strings.Contains(got, want) {
		t.Errorf("%s\nwant %s", got, want)
	}
}

// TestOnePartitionWithoutLeader lists offsets while one partition has no leader. The other partition must be complete,
// and can be changed.
func TestOnePartitionWithoutLeader(t *testing.T) {
	w := newHarness(t)
	w.commit("g", 0, 4)
	w.commit("g", 1, 5)
	w.apiBroker.info.Timeout = 2 * time.Second
	w.showTopics(map[string]clustertest.Topic{"orders": {ID: [16]byte{1}, Partitions: 2, Replicas: [][]int32{{0}, {1}}}})
	got := w.call("Offsets/ListOffsets", `{"group":"g"}`)
	for _, part := range []string{`"end_offset":"10","lag":"6"}`, `"partition":1,"offset":"5","leader_epoch":-1}`, `"ends_unknown":"the request failed for some partitions: LEADER_NOT_AVAILABLE`} {
		if !strings.Contains(got, part) {
			t.Errorf("%s is not in %s", part, got)
		}
	}
	if st, _ := w.mustFail("Offsets/PlanOffsets", `{"group":"g","latest":true}`); st.Code() != codes.Unavailable {
		t.Errorf("a plan for all partitions: %v", st)
	}
	for _, target := range []string{`"latest":true`, `"timestamp":1`, `"shift_by":1`} {
		w.call("Offsets/PlanOffsets", `{"group":"g","partitions":[{"topic":"orders","partitions":[0]}],`+target+`}`)
		if st, _ := w.mustFail("Offsets/PlanOffsets", `{"group":"g","partitions":[{"topic":"orders","partitions":[0,1]}],`+target+`}`); st.Code() != codes.Unavailable {
			t.Errorf("a plan for both partitions: %v", st)
		}
		for _, partitions := range []string{`[]`, `[{"topic":"orders"}]`} {
			got := w.call("Offsets/PlanOffsets", `{"group":"g","allow_offline":true,"partitions":`+partitions+`,`+target+`}`)
			if strings.Count(got, `"new"`) != 1 || !strings.Contains(got, `"left_out":{"partitions":[{"topic":"orders","partitions":[1]}],"cause":"`) {
				t.Errorf("a plan that allows offline partitions: %s", got)
			}
		}
	}
	plan := w.call("Offsets/PlanOffsets", `{"group":"g","allow_offline":true,"set":{"offsets":[{"topic":"orders","partition":1,"offset":7}]}}`)
	const offlineNote = "the log is unknown: the partition is offline, or its broker does not answer"
	if checked := w.call("Offsets/CheckOffsets", `{"notes":true,"plan":`+plan+`}`); !strings.Contains(plan, offlineNote) || !strings.Contains(checked, offlineNote) {
		t.Errorf("an exact offset: %s %s", plan, checked)
	}
	if st, _ := w.mustFail("Offsets/PlanOffsets", `{"group":"g","allow_offline":true,"latest":true,"partitions":[{"topic":"orders","partitions":[7]}]}`); st.Code() != codes.NotFound {
		t.Errorf("a partition that does not exist: %v", st)
	}
}

// showTopics replaces the topics in the broker's Metadata. Only broker 0 is up.
func (w *harness) showTopics(topics map[string]clustertest.Topic) {
	fake := clustertest.Broker{Nodes: []clustertest.Node{clustertest.NodeAt(0, w.cluster.ListenAddrs()[0])}, Topics: topics}
	w.cluster.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		return fake.Metadata(req.(*kmsg.MetadataRequest)), nil, true
	})
}

// TestPlans makes a plan with each kind of target, for two partitions. Partition 0 has the offsets 2 to 10, and the
// group has committed offset 4. Partition 1 has the offsets 0 to 10, and the group has committed offset 12.
func TestPlans(t *testing.T) {
	w := newHarness(t)
	w.commit("g", 0, 4)
	w.commit("g", 1, 12)
	change := func(rest0, rest1 string) string {
		return `{"group":"g","state":"Empty","changes":[{"topic":"orders","current":"4"` + rest0 + `},{"topic":"orders","partition":1,"current":"12"` + rest1 + `}]}`
	}
	for _, tc := range []struct{ target, want string }{
		{`"earliest":true`, change(`,"new":"2"`, `,"new":"0"`)},
		{`"shift_by":-13`, change(`,"new":"2","note":"requested offset -9 is before the log"`, `,"new":"0","note":"requested offset -1 is before the log"`)},
		{`"latest":true`, change(`,"new":"10"`, `,"new":"10"`)},
		{`"offset":1`, change(`,"new":"2","note":"requested offset 1 is before the log"`, `,"new":"1"`)},
		{`"offset":11`, change(`,"new":"10","note":"requested offset 11 is after the log"`, `,"new":"10","note":"requested offset 11 is after the log"`)},
		{`"shift_by":-3`, change(`,"new":"2","note":"requested offset 1 is before the log"`, `,"new":"9"`)},
		{`"shift_by":"9223372036854775807"`, change(`,"new":"10","note":"requested offset 9223372036854775807 is after the log"`, `,"new":"10","note":"requested offset 9223372036854775807 is after the log"`)},
		{`"timestamp":"1700000004500"`, change(`,"new":"5"`, `,"new":"5"`)},
		{`"timestamp":"1800000000000"`, change(`,"new":"10","note":"no record since that time"`, `,"new":"10","note":"no record since that time"`)},
		{`"delete":true`, change(``, ``)},
		{`"set":{"offsets":[{"topic":"orders","partition":1,"offset":3,"metadata":"m","leader_epoch":2}]}`,
			`{"group":"g","state":"Empty","changes":[{"topic":"orders","partition":1,"current":"12","new":"3","leader_epoch":2,"metadata":"m"}]}`},
		{`"earliest":true,"partitions":[{"topic":"empty"}]`, `{"group":"g","state":"Empty","changes":[{"topic":"empty","new":"0"}]}`},
	} {
		if got := w.call("Offsets/PlanOffsets", `{"group":"g",`+tc.target+`}`); got != tc.want {
			t.Errorf("%s:\n%s\nwant\n%s", tc.target, got, tc.want)
		}
	}
	if got := w.offsets("g"); got != "orders-0=4 orders-1=12 " {
		t.Errorf("a plan changed something: %s", got)
	}
	for target, want := range map[string]codes.Code{
		`"group":"g"`: codes.InvalidArgument,
		`"group":"g","latest":true,"partitions":[{"topic":"none"}]`:                        codes.NotFound,
		`"group":"g","latest":true,"partitions":[{"topic":"orders","partitions":[7]}]`:     codes.NotFound,
		`"group":"g","delete":true,"partitions":[{"topic":"empty","partitions":[0]}]`:      codes.NotFound,
		`"group":"g","shift_by":1,"partitions":[{"topic":"empty"}]`:                        codes.FailedPrecondition,
		`"group":"g","timestamp":-1`:                                                       codes.InvalidArgument,
		`"group":"g","timestamp":"9000000000000","refuse_future":true`:                     codes.InvalidArgument,
		`"group":"none","latest":true`:                                                     codes.NotFound,
		`"group":"g","set":{"offsets":[{"topic":"orders","offset":-1}]}`:                   codes.InvalidArgument,
		`"group":"g","set":{"offsets":[{"topic":"orders","offset":1},{"topic":"orders"}]}`: codes.InvalidArgument,
		`"group":"g","set":{"offsets":[{"topic":"orders","partition":9,"offset":1}]}`:      codes.NotFound,
		`"group":"g","timestamp":"1","partitions":[{"topic":"none"}]`:                      codes.NotFound,
		`"group":"new","shift_by":1,"partitions":[{"topic":"orders"}]`:                     codes.FailedPrecondition,
	} {
		if st, _ := w.mustFail("Offsets/PlanOffsets", `{`+target+`}`); st.Code() != want {
			t.Errorf("%s: %v, want %v", target, st, want)
		}
	}
}

func TestApplyAllOrNothing(t *testing.T) {
	w := newHarness(t)
	w.commit("g", 0, 4)
	w.commit("g", 1, 5)
	plan := w.call("Offsets/PlanOffsets", `{"group":"g","latest":true}`)
	w.commit("g", 1, 6) // another client commits first
	st, details := w.mustFail("Offsets/ApplyOffsets", plan)
	if want := `OffsetsDiffer{"group":"g","differences":[{"topic":"orders","partition":1,"expected":"5","current":"6"}]}`; st.Code() != codes.FailedPrecondition || details != want {
		t.Errorf("%v %s", st, details)
	}
	if want := `group "g" has changed since the plan was made: orders-1 is at 6, not 5`; st.Message() != want {
		t.Error(st.Message())
	}
	if got := w.offsets("g"); got != "orders-0=4 orders-1=6 " {
		t.Errorf("half of a plan was applied: %s", got)
	}
	w.call("Offsets/ApplyOffsets", w.call("Offsets/PlanOffsets", `{"group":"g","latest":true}`))
	if got := w.offsets("g"); got != "orders-0=10 orders-1=10 " {
		t.Errorf("applied: %s", got)
	}
	w.call("Offsets/ApplyOffsets", w.call("Offsets/PlanOffsets", `{"group":"g","delete":true,"partitions":[{"topic":"orders","partitions":[0]}]}`))
	if got := w.offsets("g"); got != "orders-1=10 " {
		t.Errorf("deleted: %s", got)
	}
	for _, bad := range []string{
		`{"group":"g","changes":[{"topic":"orders","new":1},{"topic":"orders","new":2}]}`, `{"group":"g","changes":[{"topic":"orders","new":-1}]}`,
		`{"group":"g","changes":[{"partition":1,"new":1}]}`,
	} {
		if st, _ := w.mustFail("Offsets/ApplyOffsets", bad); st.Code() != codes.InvalidArgument {
			t.Errorf("%s: %v", bad, st)
		}
	}
}

// TestApplyToMissingPartitions applies plans for partitions that do not exist. They must be refused, because their
// offsets would also count for a topic that is created later.
func TestApplyToMissingPartitions(t *testing.T) {
	w := newHarness(t)
	w.commit("g", 0, 4)
	w.commitTo("g", "gone", 0, 5)
	for _, change := range []string{`{"topic":"gone","current":5,"new":1}`, `{"topic":"orders","partition":7,"new":1}`, `{"topic":"none","new":1}`} {
		st, _ := w.mustFail("Offsets/ApplyOffsets", `{"group":"g","changes":[{"topic":"orders","current":4,"new":1},`+change+`]}`)
		if st.Code() != codes.NotFound || !strings.HasPrefix(st.Message(), "the broker has no partition ") {
			t.Errorf("%s: %v", change, st)
		}
	}
}

// TestApplyWithoutBroker applies plans while the broker is down. Offsets can be deleted. They cannot be set, because
// kcoord cannot check whether their partitions exist.
func TestApplyWithoutBroker(t *testing.T) {
	t.Parallel()
	w := newHarness(t)
	w.commit("g", 0, 4)
	w.commitTo("g", "gone", 0, 5)
	w.cluster.Close()
	w.apiBroker.info.Timeout = 200 * time.Millisecond
	if st, _ := w.mustFail("Offsets/ApplyOffsets", `{"group":"g","changes":[{"topic":"orders","current":4,"new":1}]}`); st.Code() != codes.Unavailable {
		t.Errorf("without a broker: %v", st)
	}
	w.call("Offsets/ApplyOffsets", `{"group":"g","changes":[{"topic":"gone","current":5}]}`)
	if got := w.offsets("g"); got != "orders-0=4 " {
		t.Errorf("the offsets are %s", got)
	}
}

// TestApplyConcurrently applies the same plan several times at once. Only one call may succeed.
func TestApplyConcurrently(t *testing.T) {
	w := newHarness(t)
	w.commit("g", 0, 4)
	plan := w.call("Offsets/PlanOffsets", `{"group":"g","latest":true}`)
	var mu sync.Mutex
	succeeded, failed := 0, 0
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			_, err := w.try("Offsets/ApplyOffsets", plan)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				succeeded++
			} else {
				failed++
			}
		})
	}
	all.Wait()
	if succeeded != 1 || failed != 19 {
		t.Errorf("%d calls succeeded and %d failed", succeeded, failed)
	}
}

// A consumer that uses assign() is no member. It shows itself by committing between the plan and its check.
func TestCheckWhileConsumerCommits(t *testing.T) {
	w := newHarness(t)
	w.commit("g", 0, 4)
	plan := w.call("Offsets/PlanOffsets", `{"group":"g","latest":true}`)
	onlyWarns := regexp.MustCompile(`^\{"warnings":\["group \\"g\\" got a commit \d+s ago, from a tool or from a consumer without membership: [^"]*"\]\}$`)
	if got := w.call("Offsets/CheckOffsets", `{"plan":`+plan+`}`); !onlyWarns.MatchString(got) || w.offsets("g") != "orders-0=4 " {
		t.Errorf("the check returns %s, and the offsets are %s", got, w.offsets("g"))
	}
	w.commit("g", 0, 5)
	if got := w.call("Offsets/CheckOffsets", `{"allow_differences":true,"plan":`+plan+`}`); !strings.Contains(got, "stop its consumers") {
		t.Error(got)
	}
	if _, details := w.mustFail("Offsets/CheckOffsets", `{"allow_members":true,"plan":`+plan+`}`); !strings.HasPrefix(details, "OffsetsDiffer") {
		t.Error(details)
	}
}

// A long name makes the records of a few deletions exceed the limit of a step.
func TestCheckAndApplyRefuseTheSameSize(t *testing.T) {
	w := newHarness(t)
	id := strings.Repeat("g", 32_000)
	plan := func(count int) string {
		changes := make([]string, count)
		for i := range changes {
			changes[i] = `{"topic":"orders","partition":` + strconv.Itoa(i) + `}`
		}
		return `{"group":"` + id + `","changes":[` + strings.Join(changes, ",") + `]}`
	}
	w.call("Offsets/CheckOffsets", `{"plan":`+plan(2000)+`}`)
	w.call("Offsets/ApplyOffsets", plan(2000))
	for method, req := range map[string]string{"CheckOffsets": `{"plan":` + plan(2200) + `}`, "ApplyOffsets": plan(2200)} {
		if st, _ := w.mustFail("Offsets/"+method, req); st.Code() != codes.InvalidArgument || !strings.Contains(st.Message(), "too large for one plan") {
			t.Errorf("%s: %.100v", method, st)
		}
	}
}

func TestGroupInUse(t *testing.T) {
	w := newHarness(t)
	w.commit("g", 0, 4)
	plan := w.call("Offsets/PlanOffsets", `{"group":"g","earliest":true}`)
	member := w.join("g")
	for _, tc := range []struct{ method, req, reads string }{
		{"Offsets/ApplyOffsets", plan, ""},
		{"Offsets/PlanOffsets", `{"group":"g","latest":true}`, ""},
		{"Offsets/PlanOffsets", `{"group":"g","delete":true}`, " and reads orders"},
		{"Groups/DeleteGroup", `{"group":"g"}`, ""},
	} {
		st, details := w.mustFail(tc.method, tc.req)
		if st.Code() != codes.FailedPrecondition || !strings.HasPrefix(details, `GroupInUse{"group":"g","state":"Stable","members":[{"member_id":"`+member+`"`) ||
			!strings.Contains(st.Message(), `group "g" is in use (Stable)`+tc.reads+": "+member+" (/10.0.0.7)") {
			t.Errorf("%s: %v %s", tc.method, st, details)
		}
	}
	w.leave("g", member)
	w.call("Offsets/ApplyOffsets", plan)
	w.call("Groups/DeleteGroup", `{"group":"g"}`)
	if st, _ := w.mustFail("Groups/DeleteGroup", `{"group":"g"}`); st.Code() != codes.NotFound {
		t.Errorf("deleted twice: %v", st)
	}
}

// TestDeleteOffsetsOfUnreadTopics deletes offsets of a group with members. That is allowed for topics to which no
// member is subscribed (KIP-496).
func TestDeleteOffsetsOfUnreadTopics(t *testing.T) {
	w := newHarness(t)
	w.commit("g", 0, 4)
	w.commitTo("g", "returns", 0, 5)
	w.commitTo("g", "returns", 1, 6)
	member := w.join("g")
	plan := w.call("Offsets/PlanOffsets", `{"group":"g","delete":true,"partitions":[{"topic":"returns","partitions":[0]}]}`)
	if got := w.offsets("g"); got != "orders-0=4 returns-0=5 returns-1=6 " {
		t.Errorf("after a plan the offsets are %s", got)
	}
	w.call("Offsets/ApplyOffsets", plan)
	if got := w.offsets("g"); got != "orders-0=4 returns-1=6 " {
		t.Errorf("after the deletion the offsets are %s", got)
	}
	if st, details := w.mustFail("Offsets/PlanOffsets", `{"group":"g","delete":true}`); !strings.Contains(st.Message(), "and reads orders: "+member) {
		t.Errorf("deleting all: %v %s", st, details)
	}
}

func TestCheckWarnsOfConsumerWithoutMembership(t *testing.T) {
	w := newHarness(t)
	offsets := adminpb.NewOffsetsClient(dial(t, New(Options{Coordinator: w.node, CurrentNode: always(w.node), Broker: w.apiBroker})))
	plan := func(from, to int64) *adminpb.OffsetsPlan {
		return &adminpb.OffsetsPlan{Group: "g", Changes: []*adminpb.OffsetChange{{Topic: "orders", Current: &from, New: &to}}}
	}
	warnings := func(p *adminpb.OffsetsPlan) string {
		resp, err := offsets.CheckOffsets(t.Context(), &adminpb.CheckOffsetsRequest{Plan: p})
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(resp.GetWarnings(), "\n")
	}
	const inDoubt = "from a tool or from a consumer without membership"
	w.commit("g", 0, 3)
	if got := warnings(plan(3, 2)); !strings.Contains(got, inDoubt) {
		t.Errorf("after a first commit, the warnings are %q", got)
	}
	w.commit("g", 0, 4)
	w.commit("g", 0, 5)
	time.Sleep(5 * time.Millisecond) // events have whole milliseconds
	w.commit("g", 0, 6)
	if got := warnings(plan(6, 2)); !strings.Contains(got, "a consumer outside") {
		t.Errorf("while a consumer commits, the warnings are %q", got)
	}
	if _, err := offsets.ApplyOffsets(t.Context(), plan(6, 2)); err != nil {
		t.Fatal(err)
	}
	if got := warnings(plan(2, 6)); got != "" {
		t.Errorf("after a reset, the warnings are %q", got)
	}
	time.Sleep(5 * time.Millisecond)
	if _, err := offsets.ApplyOffsets(t.Context(), plan(2, 2)); err != nil {
		t.Fatal(err)
	}
	if got := warnings(plan(2, 6)); got != "" {
		t.Errorf("after a reset that moves nothing, the warnings are %q", got)
	}
	for offset := int64(7); offset < 10; offset++ {
		time.Sleep(5 * time.Millisecond)
		w.commit("g", 0, offset)
		if !strings.Contains(warnings(plan(offset, 2)), "a consumer outside") {
			t.Errorf("no warning after the consumer has replaced the reset with %d", offset)
		}
	}
}
